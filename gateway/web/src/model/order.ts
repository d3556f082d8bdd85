// View model of a trace's execution order.

import {
  type Finding,
  type GetExecutionOrderResponse,
  type Section,
  SectionShape,
} from "../gen/triflow/assembly/v1/assembly_pb";
import type { Trace } from "./trace";

/** Label and description of each section shape. */
export const shapeLabels: Record<SectionShape, [string, string]> = {
  [SectionShape.UNSPECIFIED]: ["Unknown", ""],
  [SectionShape.SEQUENTIAL]: ["Sequential", "each span ended before the next started"],
  [SectionShape.CONCURRENT]: ["Concurrent", "the spans did not overlap but have no ordering dependency"],
  [SectionShape.PARALLEL]: ["Parallel", "at least two spans overlapped"],
};

export function multiSpanSections({ sections }: Pick<GetExecutionOrderResponse, "sections">): Section[] {
  return sections.filter((s) => s.spanIds.length > 1);
}

/** The service and name of a span. */
export function spanTitle(trace: Trace, row: number): string {
  return `${trace.services[trace.service[row]!]} ${trace.sources[row]!.span.name}`;
}

/** Groups a section's spans by title, in start order. Each group has its first row and span count. */
export function sectionCalls(trace: Trace, section: Section): { row: number; title: string; calls: number }[] {
  const out = new Map<string, { row: number; title: string; calls: number }>();
  for (const row of rowsOf(trace, section)) {
    const title = spanTitle(trace, row);
    const seen = out.get(title);
    if (seen) seen.calls++;
    else out.set(title, { row, title, calls: 1 });
  }

  return [...out.values()];
}

/** A span in a section's mini timeline. from and length are fractions of the section's duration. */
export interface SpanBar {
  row: number;
  from: number;
  length: number;
  track: number;
}

/** Lays out the first limit spans of a section. Overlapping spans use separate tracks while any are free. */
export function sectionBars(trace: Trace, section: Section, limit: number, tracks: number): SpanBar[] {
  const rows = rowsOf(trace, section).slice(0, limit);
  const end = (row: number) => trace.start[row]! + trace.duration[row]!;
  const first = Math.min(...rows.map((row) => trace.start[row]!));
  const length = Math.max(...rows.map(end)) - first || 1;
  const trackEnds: number[] = []; // end time of each track

  return rows.map((row) => {
    const found = trackEnds.findIndex((trackEnd) => trackEnd <= trace.start[row]!);
    const track = found >= 0 ? found : Math.min(trackEnds.length, tracks - 1);
    trackEnds[track] = Math.max(trackEnds[track] ?? 0, end(row));
    return { row, from: (trace.start[row]! - first) / length, length: trace.duration[row]! / length, track };
  });
}

function rowsOf(trace: Trace, section: Section): number[] {
  return section.spanIds.map((id) => trace.rowByKey.get(id) ?? -1).filter((row) => row >= 0);
}

/**
 * Returns the row that a violation refers to, or -1 if it is ambiguous. Matches the start of the
 * message against finding details, then span titles.
 */
export function violationRow(trace: Trace, findings: readonly Finding[], violation: string): number {
  const same = findings.filter((f) => f.detail && violation.startsWith(f.detail));
  if (same.length > 0) return same.length === 1 ? (trace.rowByKey.get(same[0]!.spanId) ?? -1) : -1;
  const matches = (_: string, row: number) => violation.startsWith(`${spanTitle(trace, row)}: `);
  const row = trace.ids.findIndex(matches);
  return row === trace.ids.findLastIndex(matches) ? row : -1;
}
