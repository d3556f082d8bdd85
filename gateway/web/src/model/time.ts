// Time conversion and formatting. These functions never read the clock.

import type { Duration, Timestamp } from "@bufbuild/protobuf/wkt";

/** Returns fractional epoch milliseconds, or NaN if t is unset. */
export function millis(t: Timestamp | undefined): number {
  return t ? Number(t.seconds) * 1000 + t.nanos / 1e6 : Number.NaN;
}

/** Returns exact epoch nanoseconds, or 0 if t is unset. */
export function nanos(t: Timestamp | undefined): bigint {
  return t ? t.seconds * 1_000_000_000n + BigInt(t.nanos) : 0n;
}

/** Returns milliseconds, or NaN if d is unset. */
export function durationMillis(d: Duration | undefined): number {
  return d ? Number(d.seconds) * 1000 + d.nanos / 1e6 : Number.NaN;
}

/** Converts epoch milliseconds to Timestamp fields. */
export function timestamp(ms: number): { seconds: bigint; nanos: number } {
  const seconds = Math.floor(ms / 1000);
  return { seconds: BigInt(seconds), nanos: Math.round((ms - seconds * 1000) * 1e6) };
}

/** Converts milliseconds to Duration fields. */
export function duration(ms: number): { seconds: bigint; nanos: number } {
  return timestamp(ms);
}

/** Formats a duration with three significant digits: "840 µs", "12.4 ms", "3 min 20 s". */
export function formatDuration(ms: number): string {
  if (!Number.isFinite(ms)) return "–";
  if (ms < 0) return `−${formatDuration(-ms)}`;
  if (ms === 0) return "0";
  if (ms < 0.001) return `${digits(ms * 1e6)} ns`;
  if (ms < 0.9995) return `${digits(ms * 1000)} µs`;
  if (ms < 999.5) return `${digits(ms)} ms`;
  if (ms < 59_950) return `${digits(ms / 1000)} s`;
  const seconds = Math.round(ms / 1000);
  if (seconds < 3600) return pair(Math.floor(seconds / 60), "min", seconds % 60, "s");
  const minutes = Math.round(seconds / 60);
  if (minutes < 48 * 60) return pair(Math.floor(minutes / 60), "h", minutes % 60, "min");
  return pair(Math.floor(minutes / 1440), "d", Math.floor((minutes % 1440) / 60), "h");
}

function pair(a: number, unitA: string, b: number, unitB: string): string {
  return b === 0 ? `${a} ${unitA}` : `${a} ${unitA} ${b} ${unitB}`;
}

function digits(v: number): string {
  return String(Number(v.toPrecision(3)));
}

/** Formats the local time of day: "14:03:07". */
export function formatTime(ms: number): string {
  if (!Number.isFinite(ms)) return "–";
  const d = new Date(ms);
  return `${pad2(d.getHours())}:${pad2(d.getMinutes())}:${pad2(d.getSeconds())}`;
}

/** Formats the local date: "Jan 2". */
export function formatDay(ms: number): string {
  return new Date(ms).toLocaleDateString("en", { month: "short", day: "numeric" });
}

export function isSameDay(a: number, b: number): boolean {
  return new Date(a).toDateString() === new Date(b).toDateString();
}

/** Returns the short name of the local time zone, such as "UTC" or "GMT+1". */
export function zoneName(ms: number): string {
  const parts = new Intl.DateTimeFormat("en", { timeZoneName: "short" }).formatToParts(ms);
  return parts.find((part) => part.type === "timeZoneName")?.value ?? "";
}

export function formatTimeMillis(ms: number): string {
  if (!Number.isFinite(ms)) return "–";
  return `${formatTime(ms)}.${String(new Date(ms).getMilliseconds()).padStart(3, "0")}`;
}

/** Formats a full local timestamp: "2026-11-25 14:03:07.120 +01:00". */
export function formatTimestamp(ms: number): string {
  if (!Number.isFinite(ms)) return "unknown";
  const d = new Date(ms);
  const offset = -d.getTimezoneOffset();
  const zone = `${offset < 0 ? "−" : "+"}${pad2(Math.floor(Math.abs(offset) / 60))}:${pad2(Math.abs(offset) % 60)}`;
  return `${d.getFullYear()}-${pad2(d.getMonth() + 1)}-${pad2(d.getDate())} ${formatTimeMillis(ms)} ${zone}`;
}

/** Formats an approximate relative time: "now", "40 s ago", "in 3 min". */
export function formatRelativeTime(ms: number, now: number): string {
  if (!Number.isFinite(ms)) return "–";
  const gap = now - ms;
  if (Math.abs(gap) < 2000) return "now";
  const text = coarse(Math.abs(gap));
  return gap < 0 ? `in ${text}` : `${text} ago`;
}

function coarse(ms: number): string {
  const seconds = Math.round(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.round(minutes / 60);
  return hours < 48 ? `${hours} h` : `${Math.round(hours / 24)} d`;
}

function pad2(v: number): string {
  return String(v).padStart(2, "0");
}

const [second, minute, hour, day] = [1000, 60_000, 3_600_000, 86_400_000];

/** The distances between the labels of a time axis, in milliseconds. */
const tickSteps = [
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500],
  ...[1, 2, 3, 5, 10, 15, 30].map((n) => n * second),
  ...[1, 2, 3, 5, 10, 15, 30].map((n) => n * minute),
  ...[1, 2, 3, 4, 6, 8, 12].map((n) => n * hour),
  ...[1, 2, 3, 5, 7, 14, 30, 60, 90, 180, 365].map((n) => n * day),
];

/** The preferred distance between the labels of a time axis, in CSS pixels. */
const tickPixels = 100;

/** Returns the milliseconds between the labels of a time axis. An axis of any width has at least two. */
export function tickStep(rangeMillis: number, widthPixels: number): number {
  const fitting = tickSteps.filter((step) => 2 * step <= rangeMillis);
  return fitting.find((step) => (step / rangeMillis) * widthPixels >= tickPixels) ?? fitting.at(-1) ?? 1;
}
