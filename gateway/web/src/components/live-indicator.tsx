import { assembly, diagnosis } from "../api";
import { liveState } from "../live";
import { indicatorOf, recentMillis } from "../model/freshness";
import { duration, millis } from "../model/time";
import { staleQueries, useQuery } from "../query";
import { useRoute } from "../router";
import { useStore } from "../store";

/** Uses the clock of the server, because that of the browser may differ. */
async function fetchAnalysisLag(signal: AbortSignal): Promise<number> {
  let now = Date.now();

  const onHeader = (header: Headers) => {
    now = Date.parse(header.get("date") ?? "") || now;
  };

  const { analyzedTime } = await diagnosis.listIncidents({ pageSize: 1 }, { signal, onHeader });
  return now - millis(analyzedTime);
}

async function hasRecentTelemetry(signal: AbortSignal): Promise<boolean> {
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
