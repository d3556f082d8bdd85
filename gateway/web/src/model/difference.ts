// Helpers for trace comparison.

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { TimestampSchema } from "@bufbuild/protobuf/wkt";
import { SearchTracesRequestSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import {
  type AlignedSpans,
  type CallShift,
  type CompareTwoTracesResponse,
  type Difference,
  type Fact,
  FactKind,
  type TimeShift,
} from "../gen/triflow/assembly/v1/compare_pb";
import { formatShare, formatShort, formatSigned } from "./number";
import { withAttribute } from "./search";
import { durationMillis, formatDuration, millis, timestamp } from "./time";

/** Formats a fact without its service name. */
export function factText(f: Fact): string {
  switch (f.kind) {
    case FactKind.SERVICE:
      return "present";
    case FactKind.FAILURE:
      return f.value ? `${f.name} fails: ${f.value}` : `${f.name} fails`;
    case FactKind.EVENT:
      return `event ${f.name}`;
    case FactKind.PATH:
      return [...f.callers.map((c) => `${c.service} ${c.operation}`), f.name].join(" › ");
    case FactKind.OPERATION:
      return f.name;
    default:
      return `${f.name}=${f.value ?? "any"}`;
  }
}

type Search = MessageInitShape<typeof SearchTracesRequestSchema>;

/** Returns a search and a baseline shifted back by offsetMillis, which is also the default range length. */
export function earlier(search: Search, by: number, now: number) {
  const given = create(SearchTracesRequestSchema, search);
  const end = given.endTime ? millis(given.endTime) : now;
  const start = given.startTime ? millis(given.startTime) : end - by;
  const between = (from: number, to: number) => ({
    ...given,
    startTime: create(TimestampSchema, timestamp(from)),
    endTime: create(TimestampSchema, timestamp(to)),
  });
  return { selected: between(start, end), baseline: between(start - by, end - by) };
}

type Filters = Record<"service" | "operation" | "status" | "attribute", string>;

const longestValue = 256; // the server truncates longer fact values

/**
 * Returns the filters that narrow a search to traces with the fact, or undefined if search cannot
 * express it.
 */
export function factFilters(f: Fact, filters: Filters): Partial<Filters> | undefined {
  const free = !filters.service && !filters.operation; // each takes one value and scopes the status filter
  switch (f.kind) {
    case FactKind.SERVICE:
      return free && !filters.status ? { service: f.service } : undefined;
    case FactKind.OPERATION:
      return free ? { operation: f.name, ...(filters.status ? {} : { service: f.service }) } : undefined;
    case FactKind.FAILURE:
      return free ? { service: f.service, operation: f.name, status: "error" } : undefined;
    case FactKind.EVENT:
    case FactKind.PATH:
      return undefined;
    default:
      if (!f.value || f.value.length >= longestValue) return undefined;
      return { attribute: withAttribute(filters.attribute, f.name, f.value) };
  }
}

/** Formats an estimate and its confidence interval. */
export function differenceText(d: Pick<Difference, "value" | "low" | "high"> | undefined): [string, string] {
  const share = (v: number) => formatSigned(Math.abs(v) < 0.001 ? 0 : v, formatShare);
  return d ? [share(d.value), `${share(d.low)} to ${share(d.high)}`] : ["–", ""];
}

/** Formats a duration against its baseline: "70 ms vs. 20 ms". */
export function shiftText(s: TimeShift): string {
  return `${formatDuration(durationMillis(s.selected))} vs. ${formatDuration(durationMillis(s.baseline))}`;
}

export function callText(s: CallShift): string {
  return `${formatShort(s.selected)} vs. ${formatShort(s.baseline)} calls`;
}

/** Subtracts two durations and returns milliseconds. A missing duration counts as zero. */
export function longerBy(one: TimeShift["selected"], other: TimeShift["selected"]): number {
  return (durationMillis(one) || 0) - (durationMillis(other) || 0);
}

const telling = 0.01; // fraction of the longer trace's duration

/** Returns the spans that differ between two traces, with their ancestors. */
export function differing(compared: CompareTwoTracesResponse): AlignedSpans[] {
  const longest = Math.max(durationMillis(compared.duration) || 0, durationMillis(compared.otherDuration) || 0);
  const differs = (s: AlignedSpans) =>
    s.count !== s.otherCount || s.moved || Math.abs(longerBy(s.pathTime, s.otherPathTime)) > telling * longest;
  let below = 0; // depth of the last included span; a shallower predecessor is its ancestor
  return compared.spans
    .toReversed()
    .filter((s) => {
      const taken = s.depth < below || differs(s);
      if (taken) below = s.depth;
      return taken;
    })
    .reverse();
}

/** Describes a structural difference, or returns an empty string if there is none. */
export function alignedText(s: AlignedSpans): string {
  if (s.otherCount === 0) return "only in this trace";
  if (s.count === 0) return "only in baseline";
  return s.moved ? "different parent" : "";
}
