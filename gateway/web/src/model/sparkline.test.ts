import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { SparklineSchema } from "../gen/triflow/diagnosis/v1/diff_pb";
import { sparklinePaths } from "./sparkline";

/** Draws a series whose second half is in the period. */
const draw = (series: MessageInitShape<typeof SparklineSchema>) => sparklinePaths(create(SparklineSchema, series), 0.5);
const countBars = (path: string) => path.split("M").length - 1;

test("colors the bars of the period", () => {
  const { usual, marked } = draw({ values: [1, 0, 5, 5] });
  expect([countBars(usual), countBars(marked)]).toEqual([1, 2]);
});

test("colors a part of the totals at any time", () => {
  const { usual, marked } = draw({ values: [1, 0, 5, 5], totals: [9, 9, 9, 9] });
  expect([countBars(usual), countBars(marked)]).toEqual([4, 3]);
});

test("a level starts at its first value and continues through a gap", () => {
  expect(draw({ values: [Number.NaN, 10, Number.NaN, 0], level: true })).toEqual({
    usual: "M39 4V4H78",
    marked: "M78 4V4H117V24H156",
  });
});

test("draws no bars for a series of zeros", () => {
  expect(draw({ values: [0, 0] })).toEqual({ usual: "", marked: "" });
});
