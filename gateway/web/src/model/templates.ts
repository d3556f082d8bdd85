// Tells new and growing log templates from the others.

import type { LogGroup } from "../gen/triflow/logs/v1/logs_pb";
import type { Bounds } from "./range";

/** The records of a template in the earlier and the recent part of a time range. */
export interface TemplateCounts {
  earlier: number;
  recent: number;
}

export type Trend = "new" | "growing" | "";

/** A time range, whose recent part starts at split. */
export interface SplitRange extends Bounds {
  split: number;
}

/** Makes the last quarter of a range its recent part. */
export function splitRange({ from, to }: Bounds): SplitRange {
  return { from, to, split: Math.floor((to - (to - from) / 4) / 1000) * 1000 };
}

/** Joins the groups by template of both parts. */
export function joinCounts(earlier: LogGroup[], recent: LogGroup[]): Map<string, TemplateCounts> {
  const counts = new Map(earlier.map((g) => [g.values[0] ?? "", { earlier: Number(g.count), recent: 0 }]));

  for (const {
    values: [id = ""],
    count,
  } of recent)
    counts.set(id, { earlier: counts.get(id)?.earlier ?? 0, recent: Number(count) });

  counts.delete("");
  return counts;
}

/** A growing template has at least this multiple of its earlier rate. */
const minGrowth = 2;
/** Its count is also this many standard deviations of a Poisson count above the expected one. */
const minDeviations = 4;

/** Returns the recent rate of a template as a multiple of its earlier rate. */
export function growth({ earlier, recent }: TemplateCounts, { from, split, to }: SplitRange): number {
  return recent / (to - split) / (earlier / (split - from));
}

export function isGrowing(counts: TemplateCounts, range: SplitRange): boolean {
  const expected = (counts.earlier * (range.to - range.split)) / (range.split - range.from);
  return growth(counts, range) >= minGrowth && counts.recent >= expected + minDeviations * Math.sqrt(expected + 1);
}

/** Every template is first seen when the logs start, so the templates of this first period are not new. */
const startupMillis = 60_000;

/** Returns the time after which a first record makes a template new. firstRecord is the oldest known record. */
export function newAfter(range: Bounds, firstRecord: number): number {
  return Math.max(range.from, firstRecord + startupMillis);
}
