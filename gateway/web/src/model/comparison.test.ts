import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { DurationSchema } from "@bufbuild/protobuf/wkt";
import { expect, test } from "vitest";
import {
  AlignedSpansSchema,
  CompareTracesResponseSchema,
  CompareTwoTracesResponseSchema,
  FactKind,
  FactSchema,
} from "../gen/triflow/assembly/v1/compare_pb";
import { comparisonSummary, differenceText, differingSpans, factCondition, factText } from "./comparison";
import { duration } from "./time";

test("reports an incomplete comparison", () => {
  const summary = (more: boolean) =>
    comparisonSummary(create(CompareTracesResponseSchema, { selected: { traces: 1 }, baseline: { traces: 2 }, more }));

  expect(summary(false)).toBe("1 trace vs. 2 baseline traces");
  expect(summary(true)).toBe("1 trace vs. 2 baseline traces; the list is incomplete");
});

test("formats each fact kind", () => {
  const format = (f: MessageInitShape<typeof FactSchema>) => factText(create(FactSchema, { serviceId: "cart", ...f }));
  expect(format({ kind: FactKind.SERVICE })).toBe("present");
  expect(format({ kind: FactKind.OPERATION, name: "get" })).toBe("get");
  expect(format({ kind: FactKind.FAILURE, name: "get", value: "no cart" })).toBe("get fails: no cart");
  expect(format({ kind: FactKind.SPAN_ATTRIBUTE, name: "flag" })).toBe("flag=any");
  expect(format({ kind: FactKind.RESOURCE_ATTRIBUTE, name: "host", value: "" })).toBe("host=");
  expect(format({ kind: FactKind.PATH, name: "get", callers: [{ serviceId: "web", operation: "GET /" }] })).toBe(
    "web GET / › get",
  );
});

const length = (ms: number) => create(DurationSchema, duration(ms));

test("converts a fact to a condition on any span", () => {
  const convert = (f: MessageInitShape<typeof FactSchema>) =>
    factCondition(create(FactSchema, { serviceId: "cart", name: "host", ...f }));

  expect(convert({ kind: FactKind.RESOURCE_ATTRIBUTE, value: "db 3" })).toBe(
    '{ span:service = "cart" && .host = text("db 3") }',
  );
  expect(convert({ kind: FactKind.RESOURCE_ATTRIBUTE })).toBeUndefined();
  expect(convert({ kind: FactKind.SERVICE })).toBe('{ span:service = "cart" }');
});

test("formats an estimate with its confidence interval", () => {
  expect(differenceText({ value: -0.2, low: -0.3, high: 0.05 })).toEqual(["−20 %", "−30 % to +5 %"]);
  expect(differenceText({ value: 0.0001, low: -0.0002, high: 0.01 })).toEqual(["0 %", "0 % to +1 %"]);
});

test("keeps differing spans and their ancestors", () => {
  const span = (operation: string, depth: number, rest: MessageInitShape<typeof AlignedSpansSchema> = {}) =>
    create(AlignedSpansSchema, {
      operation,
      depth,
      count: 1,
      otherCount: 1,
      pathTime: length(10),
      otherPathTime: length(10),
      ...rest,
    });

  const compared = create(CompareTwoTracesResponseSchema, {
    duration: duration(1000),
    otherDuration: duration(900),
    spans: [
      span("root", 0),
      span("unchanged", 1),
      span("caller", 1),
      span("repeated", 2, { otherCount: 3 }),
      span("slightly longer", 2, { pathTime: length(12) }),
      span("longer", 1, { pathTime: length(90) }),
      span("unchanged child", 2),
      span("other root", 0),
    ],
  });

  expect(differingSpans(compared).map((s) => s.operation)).toEqual(["root", "caller", "repeated", "longer"]);
});
