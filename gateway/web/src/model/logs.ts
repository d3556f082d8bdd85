// Log search filters.

import { attributeList } from "./search";
import { timestamp } from "./time";

/** Parses filters from query parameters. Times are epoch milliseconds. */
export function logFilters(query: URLSearchParams) {
  const text = (key: string) => query.get(key) ?? "";
  const time = (key: string) => {
    const ms = Date.parse(text(key));
    return Number.isFinite(ms) ? ms : undefined;
  };
  return {
    service: text("service"),
    traceId: text("trace"),
    templateId: text("template"),
    minSeverityNumber: Number(text("severity")),
    contains: text("contains"),
    attribute: attributeList(text("attribute")),
    from: time("from"),
    to: time("to"),
  };
}

export type LogFilters = ReturnType<typeof logFilters>;

/** Converts filters to an API request. */
export function logRequest({ from, to, ...others }: LogFilters) {
  const time = (ms: number | undefined) => (ms === undefined ? undefined : timestamp(ms));
  return { ...others, startTime: time(from), endTime: time(to) };
}

const hour = 3_600_000;

/** Fills in missing time bounds to limit the records scanned. The default range is one hour. */
export function withTimeBounds(filters: LogFilters, now: number): LogFilters & { from: number; to: number } {
  const to = filters.to ?? (filters.from === undefined ? now : Math.max(now, filters.from + 1));
  return { ...filters, from: filters.from ?? to - hour, to };
}
