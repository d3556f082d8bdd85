import { assembly, diagnosis } from "../api";
import { liveState } from "../live";
import { indicatorOf, recentMillis } from "../model/freshness";
import { duration, millis } from "../model/time";
import { staleQueries, useQuery } from "../query";
import { useRoute } from "../router";
import { useStore } from "../store";

/** Makes a call, and also returns the time of the server, because the clock of the browser may differ. */
async function withServerTime<T>(call: (onHeader: (header: Headers) => void) => Promise<T>): Promise<[T, number]> {
  let now = Date.now();

  const response = await call((header) => {
    now = Date.parse(header.get("date") ?? "") || now;
  });

  return [response, now];
}

async function fetchAnalysisLag(signal: AbortSignal): Promise<number> {
  const [{ analyzedTime }, now] = await withServerTime((onHeader) =>
    diagnosis.listIncidents({ pageSize: 1 }, { signal, onHeader }),
  );

  return now - millis(analyzedTime);
}

async function hasRecentTelemetry(signal: AbortSignal): Promise<boolean> {
  // In a large system, the newest trace is much cheaper than the entities.
  const [{ traces }, now] = await withServerTime((onHeader) =>
    assembly.searchTraces({ pageSize: 1 }, { signal, onHeader }),
  );

  if (Math.abs(now - millis(traces[0]?.startTime)) < recentMillis) return true;

  const { entities } = await assembly.listEntities({ window: duration(recentMillis), pageSize: 1 }, { signal });
  return entities.length > 0;
}

/** Says whether the page shows the current state of the monitored system. */
export function LiveIndicator() {
  const lag = useQuery("analysis lag", fetchAnalysisLag, { intervalMillis: 10_000 });
  const recent = useQuery("recent telemetry", hasRecentTelemetry, { intervalMillis: 30_000 });

  const { tone, label, description } = indicatorOf({
    stream: useStore(liveState),
    isStale: useStore(staleQueries) > 0,
    isPastRange: (useRoute().query.get("to") || "now") !== "now",
    hasRecentTelemetry: recent.data,
    analysisLagMillis: lag.data ?? Number.NaN,
  });

  return (
    <span class={`live is-${tone}`} role="status" title={description}>
      <span class="live-dot" aria-hidden="true" />
      {label}
    </span>
  );
}
