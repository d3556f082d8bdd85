// The time range that all pages share. The router keeps it in the URL.

import { silentSince } from "./latest";
import type { Scope } from "./model/difference";
import { absolute, type Bounds, endingAt, rangeError, requestedRange, type TimeRange } from "./model/range";
import { href, setQuery, useRoute } from "./router";
import { useStore } from "./store";

/** The time range of a page. */
export interface PageRange extends TimeRange {
  /** Identifies the range in query keys. */
  key: string;
  /** Whether the URL selects the range. If not, it is the default of the page. */
  selected: boolean;
  /** Why the range in the URL is ignored, or "". */
  error: string;
  /** Whether the default range was moved to the latest telemetry, because none has arrived for an hour. */
  moved?: boolean;
}

/** Returns the range in the URL, or fallback if there is no valid one. */
export function useTimeRange(fallback: TimeRange): PageRange {
  const { query } = useRoute();
  const requested = requestedRange(query, fallback);
  const error = rangeError(requested, Date.now());
  const range = error ? fallback : requested;
  return { ...range, key: `${range.from} ${range.to}`, selected: query.has("from") || query.has("to"), error };
}

/** As useTimeRange, but if the telemetry has ended, as in a recording, the default range ends with it. */
export function useTelemetryRange(fallback: TimeRange): PageRange {
  const end = useStore(silentSince);
  const range = useTimeRange(end === undefined ? fallback : endingAt(fallback, end));
  return { ...range, moved: end !== undefined && !range.selected };
}

/** Selects a range, or without one restores the defaults of all pages. */
export function setTimeRange(range?: TimeRange): void {
  setQuery({ from: range?.from, to: range?.to });
}

/** Selects the absolute range that the user dragged on a chart. */
export function zoomTo(bounds: Bounds): void {
  setTimeRange(absolute(bounds));
}

/** Returns the URL of the view "What is different?". Without a period, it keeps the time range. */
export function diffHref(scope: Scope, period?: Bounds, section?: "flame" | "attributes"): string {
  return href("/diff", { ...scope, ...(period && absolute(period)), section });
}
