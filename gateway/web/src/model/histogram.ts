// Bucketing for the log volume histogram.

import type { LogGroup } from "../gen/triflow/logs/v1/logs_pb";

/** One time bucket. time is its start in epoch milliseconds. */
export interface Bar {
  time: number;
  count: number;
  /** Errors and warnings are included in count. */
  errors: number;
  warnings: number;
}

const second = 1000;
const steps = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200].map((s) => s * second);
const maxBuckets = 60;

/**
 * Returns the smallest step that yields at most 60 buckets, capped at one day. All values are
 * milliseconds.
 */
export function bucketStep(length: number): number {
  return steps.find((s) => length / s <= maxBuckets) ?? 86_400 * second;
}

/** Converts (time, severity) groups to bars. Empty buckets are omitted. */
export function bars(groups: readonly LogGroup[]): Bar[] {
  const out = new Map<number, Bar>();
  for (const { values, count } of groups) {
    const time = Date.parse(values[0] ?? "");
    const bar = out.get(time) ?? { time, count: 0, errors: 0, warnings: 0 };
    out.set(time, bar);
    bar.count += Number(count);
    if (values[1] === "error" || values[1] === "fatal") bar.errors += Number(count);
    if (values[1] === "warn") bar.warnings += Number(count);
  }
  return [...out.values()].sort((a, b) => a.time - b.time);
}
