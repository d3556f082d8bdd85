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
