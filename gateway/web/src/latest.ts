// Finds out when there is telemetry, so that default time ranges and charts can fit it.

import { assembly, logs } from "./api";
import { StatisticsView } from "./gen/triflow/assembly/v1/assembly_pb";
import { type Bounds, isFitted, minFittedMillis, requestTimes, resolve, type TimeRange } from "./model/range";
import type { Signal } from "./model/search";
import { millis } from "./model/time";
import { createStore } from "./store";

/** The time of the latest trace or log record, if no service has been active for an hour. */
export const silentSince = createStore<number | undefined>(undefined);

/** Whether silentSince has its first value. Until then, a page would load a range that it may have to replace. */
export const isSilenceKnown = createStore(false);

/** The longest time for which a page waits for isSilenceKnown. */
const maxWaitMillis = 2000;
/** The time for which ListServices lists a silent service. */
const silenceMillis = 3_600_000;
const checkMillis = 30_000;

/** Returns the time of the newest stored trace or record within some bounds, or 0. */
async function newest(of: Signal, bounds?: Bounds, signal?: AbortSignal): Promise<number> {
  const request = { ...(bounds && requestTimes(bounds)), pageSize: 1 };

  if (of === "logs") return millis((await logs.searchLogs(request, { signal })).logs[0]?.time) || 0;
  return millis((await assembly.searchTraces(request, { signal })).traces[0]?.startTime) || 0;
}

async function findSilence(signal: AbortSignal): Promise<number | undefined> {
  const isRecent = (time: number) => time > Date.now() - silenceMillis;

  const trace = await newest("traces", undefined, signal);
  if (isRecent(trace)) return undefined;

  const latest = Math.max(trace, await newest("logs", undefined, signal));
  if (latest === 0 || isRecent(latest)) return undefined;

  // A service may send only metrics.
  const { services } = await assembly.listServices({ view: StatisticsView.NAMES }, { signal });
  return services.some((s) => isRecent(millis(s.lastSeenTime))) ? undefined : latest;
}

/** Keeps silentSince up to date. Call once. */
export function startLatest(): void {
  // After a failure the ranges stay as they are, and each page reports its own errors.
  const check = () => findSilence(AbortSignal.timeout(checkMillis)).then(silentSince.set, () => undefined);

  const setKnown = () => isSilenceKnown.set(true);
  void check().then(setKnown);
  setTimeout(setKnown, maxWaitMillis);

  setInterval(() => document.hidden || check(), checkMillis);
}

/**
 * Returns the bounds for a chart of a range. If isFitted(range), the data covers at least half of them. The searches
 * for this read one item each, so the aggregation that follows runs only once, and with the right step.
 */
export async function fitToData(
  of: Signal,
  range: TimeRange & { selected: boolean },
  now: number,
  signal: AbortSignal,
): Promise<Bounds> {
  let { from, to } = resolve(range, now);
  if (!isFitted(range)) return { from, to };

  // All time ends with the data.
  if (from === 0) to = Math.min(to, ((await newest(of, { from, to }, signal)) || to) + 1000);

  while (to - from >= 2 * minFittedMillis) {
    const middle = Math.floor((from + to) / 2);
    if (await newest(of, { from, to: middle }, signal)) break;

    from = middle;
  }

  return { from, to };
}
