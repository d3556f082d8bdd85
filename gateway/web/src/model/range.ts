// Time ranges, written as in Grafana's URLs: from=now-6h&to=now, or absolute times.

import { duration, formatTimestamp, timestamp } from "./time";

/** An interval in epoch milliseconds. */
export interface Bounds {
  from: number;
  to: number;
}

/** The URL parameters of a time range. Each is an expression that parseTime accepts. */
export interface TimeRange {
  from: string;
  to: string;
}

const units = { s: "second", m: "minute", h: "hour", d: "day", w: "week" };
const unitMillis = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 7 * 86_400_000 };
const relativePattern = /^now(?:-(\d+)([smhdw]))?$/;
const absolutePattern = /^(\d{4})-(\d\d)-(\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$/;
const maxTime = Date.UTC(2200, 0);

/** Returns the range that ends now and has a length such as "15m". */
export const last = (length: string): TimeRange => ({ from: `now-${length}`, to: "now" });

export const allTime: TimeRange = { from: "0", to: "now" };

const today = { from: "now/d", to: "now" };
const yesterday = { from: "now-1d/d", to: "now-1d/d" };

export const presets = [
  ...["1m", "5m", "15m", "1h", "3h", "6h", "12h", "24h", "2d", "7d", "30d"].map(last),
  today,
  yesterday,
  allTime,
];

/**
 * Parses "now", "now-6h", epoch milliseconds, or a date with an optional time. The time zone defaults
 * to the local one. The suffix "/d" rounds to the start of the day or, for the end of a range, to its end.
 * It returns NaN for other text.
 */
export function parseTime(text: string, now: number, isEnd = false): number {
  if (/^now.*\/d$/.test(text)) return new Date(parseTime(text.slice(0, -2), now)).setHours(isEnd ? 24 : 0, 0, 0, 0);
  const relative = relativePattern.exec(text);
  if (relative) return Math.max(0, now - Number(relative[1] ?? 0) * unitMillis[(relative[2] ?? "s") as "s"]);
  const [, year, month, day, time = "00:00", zone = ""] = absolutePattern.exec(text) ?? [];
  const isDate = new Date(Date.UTC(Number(year), Number(month) - 1, Number(day))).getUTCDate() === Number(day);
  const unixMillis = /^(0|\d{12,})$/.test(text) ? +text : -1;
  const ms = isDate ? Date.parse(`${year}-${month}-${day}T${time}${zone}`) : unixMillis;
  return ms >= 0 && ms < maxTime ? ms : Number.NaN;
}

export function resolve({ from, to }: TimeRange, now: number): Bounds {
  return { from: parseTime(from, now), to: parseTime(to, now, true) };
}

/** Returns the range that a URL selects, or else fallback. A range with only a start ends now. */
export function requestedRange(query: URLSearchParams, fallback: TimeRange): TimeRange {
  const defaultEnd = query.has("from") ? "now" : fallback.to;
  return { from: query.get("from") ?? fallback.from, to: query.get("to") ?? defaultEnd };
}

/** Returns the reason why a range is invalid, or "". */
export function rangeError(range: TimeRange, now: number): string {
  const { from, to } = resolve(range, now);
  const notATime = (text: string) => `"${text}" is not a time such as now-6h or 2026-01-02 22:00.`;
  if (Number.isNaN(from)) return notATime(range.from);
  if (Number.isNaN(to)) return notATime(range.to);
  return from < to ? "" : "The start must be before the end.";
}

/** Returns the absolute range of whole seconds that contains the bounds. */
export function absolute({ from, to }: Bounds): TimeRange {
  const text = (seconds: number) => new Date(seconds * 1000).toISOString().replace(".000", "");
  const start = Math.max(0, Math.floor(from / 1000));
  return { from: text(start), to: text(Math.max(start + 1, Math.ceil(to / 1000))) };
}

/** Returns an expression for an input field: relative as it is, and absolute in local time. */
export function editableTime(text: string): string {
  return text.startsWith("now") || text === allTime.from ? text : formatTimestamp(parseTime(text, 0)).slice(0, 19);
}

/** Describes a valid range: "Last 6 hours" or "2026-01-02 22:00:00 to 23:30:00". */
export function rangeLabel(range: TimeRange): string {
  const [, count, unit] = relativePattern.exec(range.from) ?? [];
  for (const [label, named] of Object.entries({ "All time": allTime, Today: today, Yesterday: yesterday }))
    if (range.from === named.from && range.to === named.to) return label;
  if (range.to === "now" && count) return `Last ${count} ${units[unit as "s"]}${count === "1" ? "" : "s"}`;
  const [from, to] = [editableTime(range.from), editableTime(range.to)];
  return `${from} to ${to.startsWith(from.slice(0, 11)) && from.length > 11 ? to.slice(11) : to}`;
}

/** Moves a range by a multiple of its length, but not into the future. */
export function shift(range: TimeRange, lengths: number, now: number): TimeRange {
  const { from, to } = resolve(range, now);
  const offset = Math.min(lengths * (to - from), Math.max(0, now - to));
  return absolute({ from: from + offset, to: to + offset });
}

/** Doubles the length of a range. */
export function zoomOut(range: TimeRange, now: number): TimeRange {
  const [, count, unit] = relativePattern.exec(range.from) ?? [];
  if (range.to === "now" && count) return last(`${2 * Number(count)}${unit}`);
  const { from, to } = resolve(range, now);
  const end = Math.max(to, Math.min(now, to + (to - from) / 2));
  return absolute({ from: end - 2 * (to - from), to: end });
}

/** Returns the time fields of a request for fixed bounds. */
export function requestTimes({ from, to }: Bounds) {
  return { startTime: timestamp(from), endTime: timestamp(to) };
}

/** Returns the time fields of a search request. A range that ends now is open, in case the clocks differ. */
export function searchTimes(range: TimeRange, now: number) {
  const { from, to } = resolve(range, now);
  return { startTime: from > 0 ? timestamp(from) : undefined, endTime: range.to === "now" ? undefined : timestamp(to) };
}

export type SearchTimes = ReturnType<typeof searchTimes>;

/** Charts and statistics of all time cover this length, which is twice the default retention of metrics. */
const allTimeMillis = 30 * unitMillis.d;

/** Returns the bounds of charts and statistics, which cannot be open. */
export function closedBounds(range: TimeRange, now: number): Bounds {
  const { from, to } = resolve(range, now);
  return { from: from || Math.max(0, to - allTimeMillis), to };
}

/** Returns the time fields of a request for statistics. The server's clock ends a relative range. */
export function statisticsTimes(range: TimeRange, now: number) {
  const { from, to } = closedBounds(range, now);
  if (range.to === "now" && relativePattern.test(range.from)) return { window: duration(to - from) };
  return requestTimes({ from, to });
}

/** Returns how often to reload a range: never if it is absolute, and less often if it is long. */
export function refreshMillis(range: TimeRange, minimum: number): number | undefined {
  if (!range.to.startsWith("now")) return undefined;
  const { from, to } = closedBounds(range, Date.now());
  return Math.min(300_000, Math.max(minimum, 5000 * Math.floor((to - from) / 360 / 5000)));
}

const steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200, 86_400].map((s) => s * 1000);

/** Returns the smallest round step that divides the bounds into at most count intervals. */
export function stepOf({ from, to }: Bounds, count: number): number {
  return steps.find((s) => (to - from) / s <= count) ?? Math.ceil((to - from) / count / unitMillis.d) * unitMillis.d;
}

/** The shortest default range of telemetry that has ended. */
const minPastMillis = 15 * unitMillis.m;

/** Returns an absolute range that ends just after a time, and is at least as long as a relative range. */
export function endingAt(range: TimeRange, time: number): TimeRange {
  const end = time + 5000;
  return absolute({ from: Math.min(resolve(range, end).from, end - minPastMillis), to: end });
}

/** The shortest range to which a chart is fitted. */
export const minFittedMillis = unitMillis.m;

/** Returns bounds that start at the first data, if that is later. first is undefined without data. */
export function fitStart({ from, to }: Bounds, first: number | undefined): Bounds {
  return { from: Math.max(from, Math.min(first ?? from, to - minFittedMillis)), to };
}

/** Reports whether the charts of a range may omit its empty start. They keep a start that the user has selected. */
export function isFitted(range: TimeRange & { selected: boolean }): boolean {
  return !range.selected || range.from === allTime.from;
}
