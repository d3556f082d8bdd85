import { duration, timestamp } from "./time";

/** The preset ranges of service statistics, in milliseconds. */
export const windows = new Map([
  ["1m", 60_000],
  ["5m", 5 * 60_000],
  ["15m", 15 * 60_000],
  ["1h", 3_600_000],
  ["24h", 24 * 3_600_000],
  ["7d", 7 * 24 * 3_600_000],
]);

/** The time range of service statistics and entities. */
export interface StatsRange {
  /** The selected preset, or "" if the range has an absolute start. */
  preset: string;
  /** Absolute bounds in Unix milliseconds, NaN if unset. */
  from: number;
  to: number;
  /** Identifies the range in query keys. */
  key: string;
  /** The URL parameters that select the range. */
  params: Record<string, string | undefined>;
  /** The fields of an API request. */
  request: Partial<Record<"window" | "startTime" | "endTime", ReturnType<typeof timestamp>>>;
}

/** Parses the URL parameters window, from and to. It ignores invalid values. */
export function parseRange(query: URLSearchParams, defaultPreset: string): StatsRange {
  const params = Object.fromEntries(["window", "from", "to"].map((name) => [name, query.get(name) ?? undefined]));
  const from = Date.parse(params.from ?? "");
  const to = Date.parse(params.to ?? "");
  const selected = params.window && windows.has(params.window) ? params.window : defaultPreset;
  const preset = Number.isNaN(from) ? selected : "";
  const request = {
    ...(preset ? { window: duration(windows.get(preset)!) } : { startTime: timestamp(from) }),
    ...(Number.isNaN(to) ? {} : { endTime: timestamp(to) }),
  };
  return { preset, from, to, key: `${preset} ${from} ${to}`, params, request };
}

/** Returns the bounds of trend charts: the last 20 minutes of a range. */
export function trendBounds({ to }: StatsRange, now: number) {
  const startTime = timestamp((Number.isNaN(to) ? now : to) - 20 * 60_000);
  return Number.isNaN(to) ? { startTime } : { startTime, endTime: timestamp(to) };
}
