import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { TrialCountSchema } from "../gen/triflow/sampling/v1/sampling_pb";
import { changeOf, otherwiseFirst } from "./trial";

const [keep, drop] = [1, 2];
const count = (verdict: number, trialVerdict: number, traces: bigint, spans: bigint) =>
  create(TrialCountSchema, { verdict, trialVerdict, traces, spans });
const counts = [
  count(keep, keep, 10n, 40n),
  count(keep, drop, 6n, 20n),
  count(drop, keep, 1n, 15n),
  count(drop, drop, 3n, 5n),
];

test("summarizes keep ratios and changed decisions", () => {
  expect(changeOf(counts)).toEqual({ traces: 20n, kept: 0.75, trialKept: 55 / 80, lost: 6n, won: 1n });
  expect(changeOf([])).toEqual({ traces: 0n, kept: Number.NaN, trialKept: Number.NaN, lost: 0n, won: 0n });
});

test("sorts changed decisions first", () => {
  expect(otherwiseFirst(counts).map((c) => c.traces)).toEqual([6n, 1n, 10n, 3n]);
});
