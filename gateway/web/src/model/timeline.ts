// Trace timeline state: visible rows, viewport and critical path overlay.

import type { Segment } from "../gen/triflow/assembly/v1/assembly_pb";
import { niceStep } from "./number";
import { serviceLabel } from "./service";
import { durationMillis, nanos } from "./time";
import type { Trace } from "./trace";

/** Returns the rows without a collapsed ancestor, in order. */
export function visibleRows(trace: Trace, collapsed: ReadonlySet<number>): Int32Array {
  const out = new Int32Array(trace.size);
  let n = 0;
  for (let row = 0; row < trace.size;) {
    out[n++] = row;
    row += collapsed.has(row) ? trace.subtree[row]! : 1;
  }

  return out.subarray(0, n);
}

/** Returns the visible index of a row, or of its nearest visible ancestor if it is hidden. */
export function positionOf(visible: Int32Array, row: number): number {
  let [low, high] = [0, visible.length - 1];
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (visible[middle]! <= row) low = middle;
    else high = middle - 1;
  }

  return low;
}

/** Returns the rows that have children. */
export function branches(trace: Trace): Set<number> {
  const out = new Set<number>();
  for (let row = 0; row < trace.size; row++) if (trace.subtree[row]! > 1) out.add(row);
  return out;
}

/** A time range in milliseconds, relative to the start of the trace. */
export interface Viewport {
  from: number;
  to: number;
}

/** Returns a viewport covering the trace, at least 1 µs wide to avoid division by zero. */
export function fullViewport(trace: Trace): Viewport {
  return { from: 0, to: Math.max(trace.length, 0.001) };
}

/** Zooms around a point. The result stays within the trace and is at least 1 µs wide. */
export function zoom(view: Viewport, factor: number, center: number, bounds: Viewport): Viewport {
  const width = Math.min(bounds.to - bounds.from, Math.max(0.001, (view.to - view.from) * factor));
  const fraction = (center - view.from) / (view.to - view.from);
  return clamp({ from: center - fraction * width, to: center - fraction * width + width }, bounds);
}

/** Pans by a fraction of the viewport's width, staying within the trace. */
export function pan(view: Viewport, fraction: number, bounds: Viewport): Viewport {
  const delta = (view.to - view.from) * fraction;
  return clamp({ from: view.from + delta, to: view.to + delta }, bounds);
}

function clamp(view: Viewport, bounds: Viewport): Viewport {
  const width = view.to - view.from;
  const from = Math.min(Math.max(view.from, bounds.from), bounds.to - width);
  return { from, to: from + width };
}

/** Returns about count axis ticks at round offsets within the viewport. */
export function timeTicks(view: Viewport, count: number): number[] {
  const step = niceStep((view.to - view.from) / count);
  const out: number[] = [];
  for (let i = Math.ceil(view.from / step); i * step < view.to; i++) out.push(i * step);
  return out;
}

/** A critical path segment, in milliseconds from the start of the trace. */
export interface PathSegment {
  from: number;
  to: number;
  /** Why the segment is uncertain; empty if it is certain. */
  warning: string;
}

/** The critical path mapped to trace rows. */
export interface CriticalRows {
  /** Segments by row, in time order. */
  byRow: Map<number, PathSegment[]>;
  /** Rows in path order. */
  order: number[];
  /** Segments not covered by any span. */
  gaps: PathSegment[];
}

/** Maps segments to rows. Segments of unknown spans become gaps. */
export function criticalRows(trace: Trace, segments: readonly Segment[]): CriticalRows {
  const out: CriticalRows = { byRow: new Map(), order: [], gaps: [] };
  const key = (id: string, service: string) => `${id} ${service}`; // a client and its servers may share an ID
  const rows = new Map<string, number[]>();
  trace.ids.forEach((id, row) => {
    const k = key(id, trace.services[trace.service[row]!]!);
    rows.set(k, [...(rows.get(k) ?? []), row]);
  });
  for (const s of segments) {
    const candidates = rows.get(key(s.spanId, serviceLabel(s.serviceId))) ?? [];
    const row = candidates.find((r) => containsSegment(trace, r, s)) ?? candidates[0] ?? trace.rowByKey.get(s.spanId);
    const from = segmentStart(trace, row, s);
    const segment = { from, to: from + durationMillis(s.duration), warning: s.warning };
    if (row === undefined) {
      out.gaps.push(segment);
      continue;
    }

    out.order.push(row);
    const list = out.byRow.get(row);
    if (list) list.push(segment);
    else out.byRow.set(row, [segment]);
  }

  return out;
}

/** Returns the next (step 1) or previous (step -1) matching row, or -1. */
export function findRow(trace: Trace, from: number, step: 1 | -1, test: (row: number) => boolean): number {
  for (let row = from + step; row >= 0 && row < trace.size; row += step) if (test(row)) return row;
  return -1;
}

/** Returns the failed row with the most ancestors, the first one if there are several, or -1. */
export function deepestFailedRow(trace: Trace): number {
  let deepest = -1;
  for (let row = 0; row < trace.size; row++) {
    const isDeeper = deepest < 0 || trace.depth[row]! > trace.depth[deepest]!;
    if (trace.error[row] === 1 && isDeeper) deepest = row;
  }

  return deepest;
}

/** Returns the start of a segment on the clock of a row. Segments use adjusted time. */
function segmentStart(trace: Trace, row: number | undefined, s: Segment): number {
  const source = row === undefined ? undefined : trace.sources[row];
  const { clockOffset, shift } = source ?? { clockOffset: 0n, shift: 0n };
  return Number(nanos(s.startTime) + clockOffset - shift - trace.baseNano) / 1e6;
}

function containsSegment(trace: Trace, row: number, s: Segment): boolean {
  const nanosecond = 1e-6;
  const offset = segmentStart(trace, row, s) - trace.start[row]!;
  return offset > -nanosecond && offset + durationMillis(s.duration) < trace.duration[row]! + nanosecond;
}
