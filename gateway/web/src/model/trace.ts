// A columnar trace in pre-order: each span is directly followed by its descendants. Parent links
// come from the server, so the UI shows the same tree as other API clients. Orphans and spans at
// which a cycle was broken become roots.

import type { InstrumentationScope } from "../gen/opentelemetry/proto/common/v1/common_pb";
import type { Resource } from "../gen/opentelemetry/proto/resource/v1/resource_pb";
import type { ResourceSpans, Span } from "../gen/opentelemetry/proto/trace/v1/trace_pb";
import { Span_SpanKind, Status_StatusCode } from "../gen/opentelemetry/proto/trace/v1/trace_pb";
import type { SpanNote } from "../gen/triflow/assembly/v1/assembly_pb";
import type { ClockOffset } from "../gen/triflow/assembly/v1/clock_pb";
import { attribute } from "./attributes";
import { compare } from "./compare";
import { hex } from "./hex";
import { serviceLabel } from "./service";
import { durationMillis, nanos } from "./time";

/** An OTLP span with its scope, resource and server annotations. */
export interface SpanData {
  span: Span;
  scope: InstrumentationScope | undefined;
  resource: Resource | undefined;
  note: SpanNote | undefined;
  /** Nanoseconds by which the host's clock is ahead of the reference clock, or 0 if unknown. */
  clockOffset: bigint;
  /** The correction applied for display: clockOffset when adjusting for skew, otherwise 0. */
  shift: bigint;
}

/** The spans of a trace as parallel arrays, indexed by row. */
export interface Trace {
  size: number;
  /** The earliest span timestamp, in epoch nanoseconds (baseNano) and milliseconds (base). */
  baseNano: bigint;
  base: number;
  /** Latest end minus earliest start, milliseconds. */
  length: number;
  /** Milliseconds after base, or 0 for a span without timestamps. */
  start: Float64Array;
  /** Milliseconds, or 0 if the timestamps are missing or invalid. */
  duration: Float64Array;
  /** Row of the parent, or -1 for a root. */
  parent: Int32Array;
  depth: Int32Array;
  /** Subtree size, including the span itself. */
  subtree: Int32Array;
  /** Index into services. */
  service: Int32Array;
  /** 1 for error status. */
  error: Uint8Array;
  ids: string[];
  sources: SpanData[];
  /** Names in order of first appearance by row. */
  services: string[];
  /** Row identifiers for URLs: the span ID, with a row suffix for duplicate IDs. */
  keys: string[];
  rowByKey: Map<string, number>;
}

/** Clock skew handling: no skew detected, skew left uncorrected, or skew corrected. */
export type SkewMode = "none" | "raw" | "adjusted";

/** Reports whether any host's clock offset is known to be non-zero. */
export function hasClockSkew(clocks: readonly ClockOffset[]): boolean {
  return clocks.some((c) => durationMillis(c.lower) > 0 || durationMillis(c.upper) < 0);
}

/** Builds a trace. notes must be in span order and their parent links must be acyclic. */
export function buildTrace(
  resourceSpans: readonly ResourceSpans[],
  notes: readonly SpanNote[],
  clocks: SkewMode = "none",
): Trace {
  const sources = flatten(resourceSpans, notes, clocks);
  const parents = Int32Array.from(sources, (s) => s.note?.parent ?? -1);
  return columns(sources, parents, preorder(sources, parents));
}

function flatten(resourceSpans: readonly ResourceSpans[], notes: readonly SpanNote[], clocks: SkewMode): SpanData[] {
  const out: SpanData[] = [];
  for (const rs of resourceSpans)
    for (const ss of rs.scopeSpans)
      for (const span of ss.spans) {
        const note = notes[out.length];
        const start = clocks !== "none" && note?.correctedStartTime;
        const clockOffset = start ? span.startTimeUnixNano - nanos(start) : 0n;
        out.push({
          span,
          scope: ss.scope,
          resource: rs.resource,
          note,
          clockOffset,
          shift: clocks === "adjusted" ? clockOffset : 0n,
        });
      }

  return out;
}

/** Returns the start time, falling back to the end time, or 0 if both are unset. */
function startOf({ span, shift }: SpanData): bigint {
  const sent = span.startTimeUnixNano || span.endTimeUnixNano;
  return sent && sent - shift;
}

/** Returns the end time, or 0 if it is unset. */
function endOf({ span, shift }: SpanData): bigint {
  return span.endTimeUnixNano && span.endTimeUnixNano - shift;
}

function preorder(sources: SpanData[], parents: Int32Array): number[] {
  const children: number[][] = sources.map(() => []);
  const roots: number[] = [];
  parents.forEach((p, i) => {
    (children[p] ?? roots).push(i);
  });
  const sortLast = 1n << 64n;

  const byStart = (a: number, b: number) =>
    compare(startOf(sources[a]!) || sortLast, startOf(sources[b]!) || sortLast) || a - b;

  for (const c of [roots, ...children]) if (c.length > 1) c.sort(byStart);

  const order: number[] = [];
  for (const stack = roots.reverse(); stack.length > 0;) {
    const i = stack.pop()!;
    order.push(i);
    const c = children[i]!;
    for (let k = c.length - 1; k >= 0; k--) stack.push(c[k]!);
  }

  return order;
}

function columns(sources: SpanData[], parents: Int32Array, order: number[]): Trace {
  const size = order.length;
  let [first, last] = [0n, 0n];
  for (const s of sources) {
    const start = startOf(s);
    const isEarliest = first === 0n || start < first;
    if (start !== 0n && isEarliest) first = start;
    for (const time of [start, endOf(s)]) if (time > last) last = time;
  }

  const rowOfIndex = new Int32Array(size);
  order.forEach((i, row) => {
    rowOfIndex[i] = row;
  });
  const services = new Map<string, number>();
  const resourceService = new Map<Resource | undefined, number>();

  const t: Trace = {
    size,
    baseNano: first,
    base: Number(first) / 1e6,
    length: last > first ? Number(last - first) / 1e6 : 0,
    start: new Float64Array(size),
    duration: new Float64Array(size),
    parent: new Int32Array(size),
    depth: new Int32Array(size),
    subtree: new Int32Array(size).fill(1),
    service: new Int32Array(size),
    error: new Uint8Array(size),
    ids: order.map((i) => hex(sources[i]!.span.spanId)),
    sources: order.map((i) => sources[i]!),
    services: [],
    keys: [],
    rowByKey: new Map(),
  };

  order.forEach((i, row) => {
    const { span, resource, note } = sources[i]!;
    const end = endOf(sources[i]!);
    const start = startOf(sources[i]!);
    if (start !== 0n) {
      t.start[row] = Number(start - first) / 1e6;
      t.duration[row] = Math.max(0, Number(end - start)) / 1e6;
    }

    t.error[row] = span.status?.code === Status_StatusCode.ERROR ? 1 : 0;
    t.parent[row] = parents[i]! < 0 ? -1 : rowOfIndex[parents[i]!]!;
    t.depth[row] = t.parent[row]! < 0 ? 0 : t.depth[t.parent[row]!]! + 1;
    let service = resourceService.get(resource);
    if (service === undefined) {
      const name =
        serviceLabel(note?.serviceId ?? "") || attribute(resource?.attributes ?? [], "service.name") || "unknown";

      service = services.get(name) ?? services.size;
      services.set(name, service);
      resourceService.set(resource, service);
    }

    t.service[row] = service;
    t.keys.push(t.rowByKey.has(t.ids[row]!) ? `${t.ids[row]}.${row}` : t.ids[row]!);
    t.rowByKey.set(t.keys[row]!, row);
  });
  for (let row = size - 1; row >= 0; row--) if (t.parent[row]! >= 0) t.subtree[t.parent[row]!]! += t.subtree[row]!;
  t.services = [...services.keys()];
  return t;
}

export function spanKindLabel(kind: Span_SpanKind): string {
  switch (kind) {
    case Span_SpanKind.SERVER:
      return "server";
    case Span_SpanKind.CLIENT:
      return "client";
    case Span_SpanKind.PRODUCER:
      return "producer";
    case Span_SpanKind.CONSUMER:
      return "consumer";
    case Span_SpanKind.INTERNAL:
      return "internal";
    default:
      return "unspecified";
  }
}
