// Helpers for trace comparison.

import {
  type AlignedSpans,
  type CallShift,
  type CompareTracesResponse,
  type CompareTwoTracesResponse,
  type Difference,
  type Fact,
  FactKind,
  type TimeShift,
} from "../gen/triflow/assembly/v1/compare_pb";
import { pluralize } from "./labels";
import { formatPercent, formatShort, formatSigned } from "./number";
import { anySpan } from "./search";
import { parseServiceId, serviceLabel } from "./service";
import { durationMillis, formatDuration } from "./time";

/** Describes the compared sets, and whether the server omitted differences. */
export function comparisonSummary(
  { selected, baseline, duration, more }: CompareTracesResponse,
  other = "baseline trace",
): string {
  const sets = `${pluralize(selected?.traces ?? 0, "trace")} vs. ${pluralize(baseline?.traces ?? 0, other)}`;

  return [sets, duration && `duration ${shiftText(duration)}`, more && "the list is incomplete"]
    .filter(Boolean)
    .join("; ");
}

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
      return [...f.callers.map((c) => `${serviceLabel(c.serviceId)} ${c.operation}`), f.name].join(" › ");
    case FactKind.OPERATION:
      return f.name;
    default:
      return `${f.name}=${f.value ?? "any"}`;
  }
}

const maxFactValueLength = 256; // the server truncates longer fact values

/** Returns the condition that selects the traces with a fact, or undefined if search cannot express it. */
export function factCondition(f: Fact): string | undefined {
  const service: [string, string][] = f.serviceId
    ? [["span:service", JSON.stringify(parseServiceId(f.serviceId).name)]]
    : [];

  const name = JSON.stringify(f.name);
  switch (f.kind) {
    case FactKind.SERVICE:
      return anySpan(...service);
    case FactKind.OPERATION:
      return anySpan(...service, ["name", name]);
    case FactKind.FAILURE:
      return anySpan(...service, ["name", name], ["status", "error"]);
    case FactKind.EVENT:
      return anySpan(...service, ["event:name", name]);
    case FactKind.PATH:
      return undefined;
    default:
      if (!f.value || f.value.length >= maxFactValueLength) return undefined;
      return anySpan(...service, [`.${/^[\w.]+$/.test(f.name) ? f.name : name}`, `text(${JSON.stringify(f.value)})`]);
  }
}

/** Formats an estimate and its confidence interval. */
export function differenceText(d: Pick<Difference, "value" | "low" | "high"> | undefined): [string, string] {
  const share = (v: number) => formatSigned(Math.abs(v) < 0.001 ? 0 : v, formatPercent);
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
export function durationDelta(selected: TimeShift["selected"], baseline: TimeShift["selected"]): number {
  return (durationMillis(selected) || 0) - (durationMillis(baseline) || 0);
}

const minSignificantFraction = 0.01; // fraction of the longer trace's duration

/** Returns the spans that differ between two traces, with their ancestors. */
export function differingSpans(compared: CompareTwoTracesResponse): AlignedSpans[] {
  const longest = Math.max(durationMillis(compared.duration) || 0, durationMillis(compared.otherDuration) || 0);

  const differs = (s: AlignedSpans) =>
    s.count !== s.otherCount ||
    s.moved ||
    Math.abs(durationDelta(s.pathTime, s.otherPathTime)) > minSignificantFraction * longest;

  let includedDepth = 0; // depth of the last included span; a shallower predecessor is its ancestor

  return compared.spans
    .toReversed()
    .filter((s) => {
      const included = s.depth < includedDepth || differs(s);
      if (included) includedDepth = s.depth;
      return included;
    })
    .reverse();
}

/** Describes a structural difference, or returns an empty string if there is none. */
export function alignedText(s: AlignedSpans): string {
  if (s.otherCount === 0) return "only in this trace";
  if (s.count === 0) return "only in baseline";
  return s.moved ? "different parent" : "";
}
