import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { EntitiesSchema, SeriesSchema } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { chartData, colorCount, formatValue, lineColors, seriesSubject, valueRange } from "./series";

const samples = { times: Float64Array.of(0, 10, 20, 100, 110), values: Float64Array.of(1, 2, 3, 4, 5) };

test("breaks the line at gaps", () => {
  expect(chartData(samples)).toEqual([
    [0, 10, 20, 90, 100, 110],
    [1, 2, 3, null, 4, 5],
  ]);
  expect(chartData({ times: new Float64Array(), values: new Float64Array() })).toEqual([[], []]);
});

test.each([
  ["service.latency.p90", 0.25, "s", "250 ms"],
  ["gc.pause", 1500, "us", "1.5 ms"],
  ["service.error.ratio", 0.5, "1", "50 %"],
  ["system.load", 0.5, "1", "0.5"],
  ["disk.utilization", 50, "%", "50 %"],
  ["network.io", 2e6, "By/s", "2 MB/s"],
  ["orders", 3, "{order}/s", "3/s"],
  ["events", 3, "1/s", "3/s"],
  ["exchange.rate", 3, "", "3"],
])("formats %s", (name, value, unit, want) => {
  expect(formatValue(name, value, unit)).toBe(want);
});

test("the value range includes zero and is never empty", () => {
  expect(valueRange(50, 100)).toEqual([0, 106]);
  expect(valueRange(-100, -50)).toEqual([-100, 6]);
  expect(valueRange(0, 0)).toEqual([0, 1.06]);
});

test("names the entities of a series", () => {
  const labels = { service: "cart", service_id: "cart,namespace=shop", resource_id: "1f", state: "user" };
  const entities = create(EntitiesSchema, { pod: "cart-0", instance: "cart-0", host: "n1" });
  expect(seriesSubject(create(SeriesSchema, { labels }), entities)).toBe(
    "cart (shop) · pod cart-0 · host n1 · state=user",
  );
});

test("lines have different colors, and only the lowest of many lines are gray", () => {
  const colorsOf = (count: number) =>
    lineColors(
      Array.from({ length: count }, (_, value) => ({ points: [{ value: Number.NaN }, { value }] })),
      true,
    );

  expect(colorsOf(1)).toEqual(["--bad"]);
  expect(new Set(colorsOf(12)).size).toBe(12);
  expect(colorsOf(colorCount + 2).slice(0, 3)).toEqual(["--series-other", "--series-other", "--series-0"]);
  expect(new Set(colorsOf(colorCount + 2).slice(2)).size).toBe(colorCount);
});
