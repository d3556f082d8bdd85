// The cells of the latency heat map, and the region that the user selects in it.

import type { AggregateGroup } from "../gen/triflow/assembly/v1/store_pb";
import { type Bounds, requestTimes } from "./range";
import { duration } from "./time";

/** The group key "duration" has this many buckets for each doubling. */
const bucketsPerDoubling = 4;

/** Returns the position of a duration on the logarithmic axis. Bucket n covers the levels from n - 1 to n. */
export const levelOf = (ms: number): number => bucketsPerDoubling * Math.log2(ms / 1000);

export const millisAt = (level: number): number => 1000 * 2 ** (level / bucketsPerDoubling);

/** The traces that start in one step and have a duration in one row. */
export interface Cell {
  /** The start of the step, in epoch milliseconds. */
  time: number;
  /** The lower level of the row. */
  level: number;
  /** The estimated numbers before sampling. */
  count: number;
  failed: number;
  /** The number of stored traces. */
  kept: number;
}

export interface Grid {
  cells: Cell[];
  /** The width of a cell, in milliseconds. */
  step: number;
  /** The height of a cell, in levels. */
  height: number;
  /** The levels of the axis. */
  levels: Bounds;
}

const minRows = 12;
const maxRows = 28;

/** Converts groups by time and duration to a grid. It merges buckets until the rows are few enough to select. */
export function toGrid(groups: readonly AggregateGroup[], step: number): Grid {
  const lowerLevel = (g: AggregateGroup) => Math.round(levelOf(1000 * Number(g.values[1]))) - 1;
  const all = groups.length > 0 ? groups.map(lowerLevel) : [0];
  const [lowest, highest] = [Math.min(...all), Math.max(...all)];
  const height = Math.ceil((highest - lowest + 1) / maxRows);
  const rowOf = (level: number) => Math.floor(level / height) * height;

  const cells = new Map<string, Cell>();
  for (const g of groups) {
    const [time, level] = [Date.parse(g.values[0] ?? ""), rowOf(lowerLevel(g))];
    const cell = cells.get(`${time} ${level}`) ?? { time, level, count: 0, failed: 0, kept: 0 };
    cells.set(`${time} ${level}`, cell);

    cell.count += g.count;
    cell.failed += g.count * g.errorRatio;
    cell.kept += Number(g.kept);
  }

  const margin = height * Math.max(1, Math.ceil((minRows - (highest - lowest + 1)) / 2));
  const levels = { from: rowOf(lowest) - margin, to: rowOf(highest) + height + margin };
  return { cells: [...cells.values()], step, height, levels };
}

/** Returns the levels of round durations for the labels of the axis. */
export function levelTicks({ from, to }: Bounds): number[] {
  const doublings = (to - from) / bucketsPerDoubling;
  const coarseFactors = doublings > 13 ? [1] : [1, 3];
  const factors = doublings > 8 ? coarseFactors : [1, 2, 5];
  const decades = doublings > 22 ? 2 : 1;

  const ticks: number[] = [];
  for (let exponent = -6; exponent <= 9; exponent += decades)
    for (const factor of factors) ticks.push(levelOf(factor * 10 ** exponent));

  return ticks.filter((level) => level >= from && level <= to);
}

/** A time range and a range of levels. */
export interface Region {
  times: Bounds;
  levels: Bounds;
}

/** Returns the region of the whole cells that a rectangle touches. */
export function snap({ step, height }: Grid, { times, levels }: Region): Region {
  const outward = ({ from, to }: Bounds, size: number) => ({
    from: Math.floor(from / size) * size,
    to: (Math.floor(to / size) + 1) * size,
  });

  return { times: outward(times, step), levels: outward(levels, height) };
}

/** Returns the highest rows that together have at least a share of the traces, and the share that they have. */
export function slowest({ cells, step, levels }: Grid, minShare: number): { region: Region; share: number } {
  const total = cells.reduce((sum, c) => sum + c.count, 0);
  const times = cells.map((c) => c.time);

  let [count, from] = [0, levels.to];
  for (const cell of cells.toSorted((a, b) => b.level - a.level)) {
    if (count >= minShare * total && cell.level < from) break;

    count += cell.count;
    from = cell.level;
  }

  const period = { from: Math.min(...times), to: Math.max(...times) + step };
  return { region: { times: period, levels: { from, to: levels.to } }, share: count / total };
}

export function formatRegion({ times, levels }: Region): string {
  return [times.from, times.to, levels.from, levels.to].join("_");
}

/** Bounds the levels of a region to durations that the API accepts: 1 ns to about 30 years. */
const maxLevel = 120;

/** The inverse of formatRegion. It returns undefined for other text. */
export function parseRegion(text: string): Region | undefined {
  if (!/^\d{1,13}_\d{1,13}(_-?\d+){2}$/.test(text)) return undefined;

  const [from = 0, to = 0, low = 0, high = 0] = text.split("_").map(Number);
  const isValid = from < to && low < high && low < maxLevel && high > -maxLevel;
  return isValid ? { times: { from, to }, levels: { from: low, to: Math.min(high, maxLevel) } } : undefined;
}

/** Returns the fields of a trace search that select a region. Like a bucket, it excludes its lower bound. */
export function regionBounds({ times, levels }: Region) {
  const nanosAt = (level: number) => Math.floor(1e6 * millisAt(level));
  const includesZero = nanosAt(levels.from) === 0;

  return {
    ...requestTimes(times),
    minDuration: includesZero ? undefined : duration((nanosAt(levels.from) + 1) / 1e6),
    maxDuration: duration(nanosAt(levels.to) / 1e6),
  };
}
