import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { PolicySchema, PolicySetSchema } from "../gen/triflow/sampling/v1/sampling_pb";
import { adaptiveRates, describePolicy, describeRate, thresholdProbability } from "./policy";
import { duration } from "./time";

type Rule = MessageInitShape<typeof PolicySchema>["rule"];

test.each<[string, Rule]>([
  ["all traces", { case: "always", value: {} }],
  ["traces with status error or unset", { case: "status", value: { codes: [3, 1] } }],
  ["traces whose root span takes at least 2 s", { case: "latency", value: { min: duration(2000) } }],
  [
    "traces whose critical path takes at least 200 ms and less than 900 ms",
    { case: "latency", value: { min: duration(200), max: duration(900), measure: 3 } },
  ],
  ["traces with tier = gold or silver", { case: "attribute", value: { key: "tier", values: ["gold", "silver"] } }],
  ["traces without tier", { case: "attribute", value: { key: "tier", invert: true } }],
  [
    "traces with event attribute code = /^5/ or ≥ 0 and ≤ 9",
    { case: "attribute", value: { key: "code", source: 4, patterns: ["^5"], min: 0, max: 9 } },
  ],
  [
    "traces with id = a or b or c or d or 2 more",
    { case: "attribute", value: { key: "id", values: ["a", "b", "c", "d", "e", "f"] } },
  ],
  ["traces with at least 9 spans", { case: "spanCount", value: { min: 9 } }],
  ["traces with a server span in cart", { case: "span", value: { service: "cart", kind: 2 } }],
  ["traces with trace flags 01", { case: "traceFlags", value: { flags: 1 } }],
  ["traces with release = canary in tracestate", { case: "traceState", value: { key: "release", values: ["canary"] } }],
  ["traces matching unsupported CEL trace.has_root", { case: "expression", value: { cel: "trace.has_root" } }],
  ["traces matching a or b", { case: "ottlCondition", value: { span: ["a"], spanevent: ["b"] } }],
  [
    "traces with a root span and (not with 1 to 3 spans), in the same span",
    {
      case: "allOf",
      value: {
        scope: 2,
        conditions: [
          { rule: { case: "root", value: {} } },
          {
            rule: {
              case: "noneOf",
              value: { conditions: [{ rule: { case: "spanCount", value: { min: 1, max: 3 } } }] },
            },
          },
        ],
      },
    },
  ],
  ["traces matching an unknown rule type", { case: undefined }],
])("describes a rule: %s", (description, rule) => {
  expect(describePolicy(create(PolicySchema, { rule }))).toBe(description);
});

const set = create(PolicySetSchema, {
  policies: [
    { name: "errors", rule: { case: "status", value: { codes: [3] } }, service: "cart", otherwise: true },
    { name: "some", rule: { case: "probabilistic", value: { ratio: 0.1 } } },
    {
      name: "rest",
      rule: { case: "always", value: {} },
      share: { case: "budget", value: "everyday" },
      keyFields: ["service"],
    },
    { name: "probes", rule: { case: "always", value: {} }, share: { case: "drop", value: true } },
  ],
  budgets: [{ name: "everyday", target: { case: "tracesPerSecond", value: 50 } }],
  thresholds: [
    { policy: "rest", key: "cart\u001fGET /", threshold: "4" },
    { policy: "rest", key: "db", threshold: "c" },
    { policy: "errors", key: "", threshold: "8" },
  ],
  epoch: 3n,
  etag: "x",
});

test("describes a policy's sampling rate and scope", () => {
  expect(set.policies.map((p) => describeRate(p, set.budgets))).toEqual(["all", "10 %", "50 traces/s", "none"]);
  expect(describeRate({ ...set.policies[1]!, proportional: true }, [])).toBe("10 % of received");
  expect(describePolicy(set.policies[0]!)).toBe(
    "traces with status error, involving cart, if no earlier policy matches",
  );
});

test("converts thresholds to probabilities in ascending order", () => {
  expect(adaptiveRates(set)).toEqual([
    { policy: "rest", key: ["db"], probability: 0.25 },
    { policy: "rest", key: ["cart", "GET /"], probability: 0.75 },
  ]);
  expect([thresholdProbability("0"), thresholdProbability("ff"), thresholdProbability("")]).toEqual([
    1,
    1 / 256,
    Number.NaN,
  ]);
});
