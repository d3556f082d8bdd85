// The period, baseline and time axis that the facts and the chart of one page share.

import type { Difference } from "../gen/triflow/diagnosis/v1/diff_pb";
import { periodBounds } from "./difference";
import type { Bounds } from "./range";
import { millis } from "./time";

export interface Frame {
  period: Bounds;
  baseline: Bounds[];
  /** The range of all series. It is undefined for the facts of older versions. */
  axis?: Bounds;
}

/** Returns the frame of a comparison or of the view of an incident. */
export function frameOf({ baseline, axis }: Pick<Difference, "baseline" | "axis">, period: Bounds): Frame {
  const frame = { period, baseline: baseline.map(periodBounds) };
  if (!axis?.startTime || axis.steps * axis.stepSeconds <= 0) return frame;

  const from = millis(axis.startTime);
  return { ...frame, axis: { from, to: from + 1000 * axis.steps * axis.stepSeconds } };
}

/** Returns the position of a time on an axis: 0 at its start and 1 at its end. */
export function position({ from, to }: Bounds, time: number): number {
  return (time - from) / (to - from);
}

/** Returns the positions of the parts of some ranges that are on an axis. */
export function visibleParts(axis: Bounds, ranges: Bounds[]): Bounds[] {
  return ranges
    .map(({ from, to }) => ({ from: Math.max(0, position(axis, from)), to: Math.min(1, position(axis, to)) }))
    .filter(({ from, to }) => from < to);
}
