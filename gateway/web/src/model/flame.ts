// Flame graph layout and navigation.

import { create, type MessageInitShape, toJson } from "@bufbuild/protobuf";
import { FlameFormat, type FlameFrame, SearchTracesRequestSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import { durationMillis } from "./time";
import type { Viewport } from "./timeline";

/** Frames in pre-order, stored as parallel arrays. */
export interface Flame {
  frames: readonly FlameFrame[];
  /** Total duration of the root frames, in milliseconds. */
  length: number;
  /** Horizontal offset, total time and self time of each frame, in milliseconds. */
  left: Float64Array;
  total: Float64Array;
  self: Float64Array;
  /** Network and queueing time of each frame, which self excludes. */
  transit: Float64Array;
  /** Total time of each frame in the baseline. Only a differential flame graph has it. */
  baseTotal?: Float64Array;
  /** Row of the parent, or -1 for a root. */
  parent: Int32Array;
  /** Subtree size, including the frame itself. */
  subtree: Int32Array;
}

/** Computes the layout of a GetFlameGraph response. */
export function buildFlame(frames: readonly FlameFrame[], { isDifferential = false } = {}): Flame {
  const size = frames.length;
  const transit = Float64Array.from(frames, (frame) => durationMillis(frame.transit) || 0);

  const f: Flame = {
    frames,
    length: 0,
    left: new Float64Array(size),
    total: Float64Array.from(frames, (frame) => durationMillis(frame.total) || 0),
    self: Float64Array.from(frames, (frame, row) => (durationMillis(frame.self) || 0) - transit[row]!),
    transit,
    parent: new Int32Array(size),
    subtree: new Int32Array(size).fill(1),
  };

  if (isDifferential) f.baseTotal = Float64Array.from(frames, (frame) => durationMillis(frame.baseTotal) || 0);

  const next = [0]; // offset of the next frame at each depth
  const latest: number[] = [];
  frames.forEach(({ depth }, row) => {
    f.left[row] = next[depth]!;
    f.parent[row] = latest[depth - 1] ?? -1;
    latest[depth] = row;
    next[depth + 1] = next[depth]!;
    next[depth]! += f.total[row]!;
  });
  for (let row = size - 1; row >= 0; row--) if (f.parent[row]! >= 0) f.subtree[f.parent[row]!]! += f.subtree[row]!;
  f.length = next[0]!;
  return f;
}

/** Returns the change of a frame from its baseline, from -1 (removed) to 1 (new), or undefined without a baseline. */
export function frameChange({ total, baseTotal }: Flame, row: number): number | undefined {
  if (!baseTotal) return undefined;
  return (total[row]! - baseTotal[row]!) / (Math.max(total[row]!, baseTotal[row]!) || 1);
}

export function fullFlameViewport(f: Flame): Viewport {
  return { from: 0, to: f.length };
}

/** A rendered rectangle: one frame, or several narrow siblings merged together. */
export interface Box {
  /** Row of the first frame. */
  row: number;
  /** Number of merged frames. */
  frames: number;
  depth: number;
  /** Horizontal extent, clipped to the viewport. */
  from: number;
  to: number;
}

/**
 * Returns the visible boxes in pre-order. Siblings narrower than minFraction of the viewport are
 * merged and their descendants omitted, which bounds the number of boxes per level.
 */
export function visibleBoxes(f: Flame, view: Viewport, minFraction: number): Box[] {
  const out: Box[] = [];
  const width = view.to - view.from;
  for (let row = 0; row < f.frames.length;) {
    const from = Math.max(f.left[row]!, view.from);
    const to = Math.min(f.left[row]! + f.total[row]!, view.to);
    if (!(to - from > width * 1e-9)) {
      row += f.subtree[row]!; // outside the viewport, allowing for rounding error
      continue;
    }

    const { depth } = f.frames[row]!;
    if (to - from >= width * minFraction) {
      out.push({ row, frames: 1, depth, from, to });
      row++;
      continue;
    }

    const last = out.at(-1);
    const followsSibling = last && last.depth === depth && f.parent[last.row] === f.parent[row];
    if (followsSibling && last.to - last.from < width * minFraction) {
      last.frames++;
      last.to = to;
    } else out.push({ row, frames: 1, depth, from, to });
    row += f.subtree[row]!;
  }

  return out;
}

/**
 * Returns the index of the box selected by an arrow key: the parent, the widest child or a neighbor.
 * Moving down from -1 selects the widest root.
 */
export function adjacentBox(boxes: readonly Box[], index: number, key: string): number {
  const depth = boxes[index]?.depth ?? -1;

  const findAtDepth = (direction: 1 | -1, targetDepth: number) => {
    for (let i = index + direction; i >= 0 && i < boxes.length; i += direction)
      if (boxes[i]!.depth === targetDepth) return i;
    return index;
  };

  if (key === "ArrowUp") return findAtDepth(-1, depth - 1);
  if (key === "ArrowLeft") return findAtDepth(-1, depth);
  if (key === "ArrowRight") return findAtDepth(1, depth);
  let [widest, length] = [index, 0];
  for (let i = index + 1; i < boxes.length && boxes[i]!.depth > depth; i++) {
    const { from, to } = boxes[i]!;
    if (boxes[i]!.depth === depth + 1 && to - from > length) [widest, length] = [i, to - from];
  }

  return widest;
}

/** An operation's self time, summed across call paths. */
export interface SelfTime {
  serviceId: string;
  operation: string;
  /** Milliseconds; share is their sum as a fraction of total time. */
  self: number;
  transit: number;
  share: number;
  spans: number;
}

/** Returns operations by descending share. */
export function selfTimes(f: Flame): SelfTime[] {
  const out = new Map<string, SelfTime>();
  f.frames.forEach(({ serviceId, operation, spans }, row) => {
    const key = `${serviceId}\n${operation}`;
    const sum = out.get(key) ?? { serviceId, operation, self: 0, transit: 0, share: 0, spans: 0 };
    sum.self += f.self[row]!;
    sum.transit += f.transit[row]!;
    sum.spans += spans;
    out.set(key, sum);
  });
  for (const sum of out.values()) sum.share = f.length > 0 ? (sum.self + sum.transit) / f.length : 0;
  return [...out.values()].sort((a, b) => b.share - a.share);
}

/** The input of a flame graph: one trace or a search. */
export type FlameSource = { traceId: string } | { traces: MessageInitShape<typeof SearchTracesRequestSchema> };

/** Returns the download URL for a flame graph. */
export function flameExportUrl(source: FlameSource, format: FlameFormat): string {
  const query = new URLSearchParams({ format: `FLAME_FORMAT_${FlameFormat[format]}` });
  if ("traceId" in source) return `/api/v1/traces/${source.traceId}/flame-graph?${query}`;
  const search = toJson(SearchTracesRequestSchema, create(SearchTracesRequestSchema, source.traces)) as object;
  for (const [field, value] of Object.entries(search))
    for (const text of [value].flat()) query.append(`traces.${field}`, String(text));
  return `/api/v1/flame-graph?${query}`;
}
