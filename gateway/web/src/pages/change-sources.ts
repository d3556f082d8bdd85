// Loads changes from the APIs that know of them.

import { create } from "@bufbuild/protobuf";
import { anomaly, diagnosis, logs, toApiError } from "../api";
import type { ChartSeries } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { type Change, ChangeKind, ChangeSchema } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { type ChangeSource, editChange, editQuery, isChangeOf, mergeChanges } from "../model/changes";
import { inferDeploys, transitionPeriod } from "../model/deploys";
import { servicesWithSeveralVersions, versionActivity } from "../model/promql";
import { type Bounds, closedBounds, refreshMillis, resolve, type SearchTimes, searchTimes } from "../model/range";
import { formatServiceId } from "../model/service";
import { duration, formatDuration, millis, timestamp } from "../model/time";
import { type QueryResult, useQuery } from "../query";
import type { PageRange } from "../range";
import { fetchChart, maxPoints, minStepMillis } from "./metric-chart";

export interface ChangeList {
  /** Latest first. */
  changes: Change[];
  /** The reasons why changes may be missing. */
  warnings: string[];
}

/** Changes from one source, with the reason why some may be missing. */
type Loaded = ChangeSource & { warning?: string };

const pageSize = 200;
/** A page of a log search can be empty, because it scans a limited number of records. */
const maxLogPages = 10;
/** The deploys of each service take up to two queries. */
const maxDeployedServices = 20;
/** Just below the limit of the API. */
const maxDetailPoints = 1990;

/** Returns the changes of the service with the ID, or of all services if it is empty. undefined disables the query. */
export function useChanges(id: string | undefined, range: PageRange): QueryResult<ChangeList> {
  return useQuery(id === undefined ? "" : `changes ${id} ${range.key}`, (signal) => fetchChanges(id!, range, signal), {
    intervalMillis: refreshMillis(range, 15_000),
  });
}

async function fetchChanges(id: string, range: PageRange, signal: AbortSignal): Promise<ChangeList> {
  const now = Date.now();
  const times = searchTimes(range, now);
  const bounds = closedBounds(range, now);

  // An outage of the logs or anomaly service must not hide the other changes.
  const optional = (subject: string) => (caught: unknown) => [
    { changes: [], warning: `${subject} are unavailable: ${toApiError(caught).message}` },
  ];

  const results = await Promise.all([
    fetchReported(id, times, signal),
    fetchDiagnosed(id, times, resolve(range, now), signal),
    fetchEdits(id, times, signal).catch(optional("Kubernetes edits")),
    fetchDeploys(id, bounds, signal).catch(optional("Deploys seen in telemetry")),
  ]);

  const sources: Loaded[] = results.flat();
  return { changes: mergeChanges(sources), warnings: sources.flatMap((s) => s.warning ?? []) };
}

async function fetchReported(service: string, times: SearchTimes, signal: AbortSignal): Promise<Loaded> {
  const { changes, nextPageToken } = await diagnosis.listChanges({ service, ...times, pageSize }, { signal });
  return { changes, warning: nextPageToken ? `Only the latest ${pageSize} reported changes are listed.` : undefined };
}

/** Returns the changes near each incident. They include restarts, scaling and feature flags. */
async function fetchDiagnosed(id: string, times: SearchTimes, bounds: Bounds, signal: AbortSignal): Promise<Loaded[]> {
  const { incidents, nextPageToken } = await diagnosis.listIncidents({ ...times, pageSize }, { signal });

  const isInRange = (c: Change) => millis(c.time) >= bounds.from && millis(c.time) < bounds.to;
  const isSelected = (c: Change) => isInRange(c) && (!id || isChangeOf(c, id));
  const cut = { changes: [], warning: `Only the changes near the latest ${pageSize} incidents are listed.` };

  return [...incidents.map((i) => ({ changes: i.changes.filter(isSelected) })), ...(nextPageToken ? [cut] : [])];
}

async function fetchEdits(id: string, times: SearchTimes, signal: AbortSignal): Promise<Loaded> {
  const changes: Change[] = [];
  let pageToken = "";

  for (let n = 0; n < maxLogPages && changes.length < pageSize; n++) {
    const page = await logs.searchLogs({ query: editQuery(id), ...times, pageSize, pageToken }, { signal });
    changes.push(...page.logs.flatMap((record) => editChange(record, id) ?? []));

    pageToken = page.nextPageToken;
    if (!pageToken) return { changes };
  }

  return { changes, warning: "Older Kubernetes edits may be missing. Narrow the time range." };
}

async function fetchDeploys(id: string, bounds: Bounds, signal: AbortSignal): Promise<Loaded[]> {
  const ids = id ? [id] : await fetchDeployedServices(bounds, signal);

  const sources: Loaded[] = [];
  for (const each of ids.slice(0, maxDeployedServices)) sources.push(await fetchServiceDeploys(each, bounds, signal));

  if (ids.length > maxDeployedServices) {
    const warning = `Deploys seen in telemetry are listed for ${maxDeployedServices} services only. Select a service.`;
    sources.push({ changes: [], warning });
  }

  return sources;
}

/** Returns the IDs of the services that had several versions. */
async function fetchDeployedServices({ from, to }: Bounds, signal: AbortSignal): Promise<string[]> {
  const { series } = await anomaly.chartMetrics(
    {
      query: servicesWithSeveralVersions(to - from),
      startTime: timestamp(to - minStepMillis),
      endTime: timestamp(to),
      step: duration(minStepMillis),
    },
    { signal },
  );

  return series.map(({ labels }) =>
    formatServiceId({
      name: labels.service_name ?? "",
      namespace: labels.service_namespace ?? "",
      environment: labels.deployment_environment_name ?? "",
    }),
  );
}

async function fetchServiceDeploys(serviceId: string, bounds: Bounds, signal: AbortSignal): Promise<Loaded> {
  const { activity, step } = await fetchActivity(serviceId, bounds, signal);
  const description = `seen in service.version, to within ${formatDuration(step)}`;

  const changes = inferDeploys(activity).map((d) =>
    create(ChangeSchema, { ...d, serviceId, time: timestamp(d.time - step), kind: ChangeKind.DEPLOY, description }),
  );

  return { changes, resolutionMillis: step };
}

/**
 * Returns the times with requests by version. A deploy and its rollback can fall within one step of a long
 * range, so the period in which the versions change is read again in more detail.
 */
async function fetchActivity(id: string, bounds: Bounds, signal: AbortSignal) {
  const read = async (period: Bounds, points: number) => {
    const { series, step } = await fetchChart((step) => versionActivity(id, step), period, points, false, signal);
    const times = (s: ChartSeries) => s.points.map((p) => millis(p.time));
    return { step, activity: new Map(series.map((s) => [s.labels.service_version ?? "", times(s)])) };
  };

  const coarse = await read(bounds, maxPoints);
  const period = transitionPeriod(coarse.activity);
  if (!period || coarse.step === minStepMillis) return coarse;

  return read(
    { from: Math.max(bounds.from, period.from - coarse.step), to: Math.min(bounds.to, period.to + coarse.step) },
    maxDetailPoints,
  );
}
