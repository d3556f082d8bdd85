import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { AggregateGroupSchema } from "../gen/triflow/assembly/v1/store_pb";
import { formatRegion, levelOf, millisAt, parseRegion, regionBounds, slowest, snap, toGrid } from "./heat-map";
import { durationMillis } from "./time";

const group = (second: number, level: number, count: number) =>
  create(AggregateGroupSchema, {
    values: [new Date(1000 * second).toISOString(), (millisAt(level) / 1000).toPrecision(6)],
    count,
    kept: BigInt(count),
  });

test("a grid keeps every trace within its axis, in at most 31 rows", () => {
  for (const spread of [1, 5, 27, 28, 29, 100, 200]) {
    const groups = Array.from({ length: spread }, (_, i) => group(i % 3, i - 119, 2));
    const { cells, levels, height } = toGrid(groups, 1000);

    expect(cells.reduce((sum, c) => sum + c.kept, 0)).toBe(2 * spread);
    expect(cells.every((c) => c.level >= levels.from && c.level + height <= levels.to)).toBe(true);
    expect((levels.to - levels.from) / height).toBeLessThanOrEqual(31);
  }
});

test("a click selects one cell, whose search excludes the lower bound", () => {
  const level = levelOf(1100);

  const region = snap(toGrid([group(0, 1, 1)], 5000), {
    times: { from: 7000, to: 7000 },
    levels: { from: level, to: level },
  });

  expect(region).toEqual({ times: { from: 5000, to: 10_000 }, levels: { from: 0, to: 1 } });
  expect(parseRegion(formatRegion(region))).toEqual(region);

  const { minDuration } = regionBounds(region);
  expect(durationMillis(minDuration as never)).toBeCloseTo(1000.000001, 6);
});

test("the slowest rows have at least the share of the traces", () => {
  const grid = toGrid([group(0, -20, 90), group(1, -10, 8), group(2, -5, 2)], 1000);
  expect(slowest(grid, 0.05)).toMatchObject({
    region: { times: { from: 0, to: 3000 }, levels: { from: -11 } },
    share: 0.1,
  });
});

test.each(["", "1_2_3", "2_1_0_1", "1_2_1_1", "1_2_500_600", "a_b_c_d"])("%j is no region", (text) => {
  expect(parseRegion(text)).toBeUndefined();
});
