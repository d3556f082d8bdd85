// Decides whether a page may be called live.

import { formatDuration } from "./time";

export type StreamState = "connecting" | "live" | "polling";

export interface Freshness {
  stream: StreamState;
  /** Whether a request of the page has failed or is overdue. */
  isStale: boolean;
  /** Whether the selected time range ends before now. */
  isPastRange: boolean;
  /** Undefined until it is known. */
  hasRecentTelemetry: boolean | undefined;
  /** The age of the oldest telemetry that awaits analysis, or NaN before the first analysis. */
  analysisLagMillis: number;
}

export interface Indicator {
  tone: "good" | "warn" | "off";
  label: string;
  description: string;
}

/** Twice the default export interval of metrics. */
export const recentMillis = 120_000;

const maxLagMillis = 60_000;

/** Returns "Live", or the most important reason why the page is not. */
export function indicatorOf(f: Freshness): Indicator {
  if (f.isStale) return { tone: "warn", label: "Out of date", description: "A request failed or is overdue." };
  if (f.isPastRange) return { tone: "off", label: "Past data", description: "The time range ends in the past." };

  if (f.analysisLagMillis > maxLagMillis) {
    return {
      tone: "warn",
      label: "Delayed",
      description: `The analysis is ${formatDuration(f.analysisLagMillis)} behind.`,
    };
  }

  if (f.stream === "polling") {
    return { tone: "warn", label: "Polling", description: "Live updates are unavailable. Refreshing every 5 s." };
  }

  if (f.hasRecentTelemetry === false) {
    return {
      tone: "off",
      label: "No new data",
      description: `There is no telemetry from the last ${formatDuration(recentMillis)}.`,
    };
  }

  if (f.stream === "connecting" || !f.hasRecentTelemetry || Number.isNaN(f.analysisLagMillis)) {
    return { tone: "off", label: "Connecting", description: "Waiting for the first update." };
  }

  return { tone: "good", label: "Live", description: "Receiving live updates." };
}
