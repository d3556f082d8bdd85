import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { ShadowCountSchema } from "../gen/triflow/sampling/v1/sampling_pb";
import { changedFirst, summarizeShadow } from "./shadow";

const [keep, drop] = [1, 2];

const count = (verdict: number, shadowVerdict: number, traces: bigint, spans: bigint) =>
  create(ShadowCountSchema, { verdict, shadowVerdict: shadowVerdict, traces, spans });

const counts = [
  count(keep, keep, 10n, 40n),
  count(keep, drop, 6n, 20n),
  count(drop, keep, 1n, 15n),
  count(drop, drop, 3n, 5n),
];

test("summarizes keep ratios and changed decisions", () => {
  expect(summarizeShadow(counts)).toEqual({
    traces: 20n,
    activeRatio: 0.75,
    shadowRatio: 55 / 80,
    activeOnly: 6n,
    shadowOnly: 1n,
  });
  expect(summarizeShadow([])).toEqual({
    traces: 0n,
    activeRatio: Number.NaN,
    shadowRatio: Number.NaN,
    activeOnly: 0n,
    shadowOnly: 0n,
  });
});

test("sorts changed decisions first", () => {
  expect(changedFirst(counts).map((c) => c.traces)).toEqual([6n, 1n, 10n, 3n]);
});
