import { createClient } from "@connectrpc/connect";
import { useEffect, useState } from "preact/hooks";
import { transport } from "../../api";
import { type Alert, AlertService } from "../../gen/triflow/diagnosis/v1/alert_pb";
import { isSettled } from "../../model/alert";
import { type QueryResult, useQuery } from "../../query";

const client = createClient(AlertService, transport);

/** The refresh interval while the alert is missing or its analysis can change. */
const pendingRefreshMillis = 3000;
/** The refresh interval afterward. The alert can still resolve or fire again. */
const settledRefreshMillis = 15_000;

export interface Firings {
  /** Undefined if Triflow does not have the alert. */
  selected: Alert | undefined;
  /** Latest first. */
  others: Alert[];
}

/** Fetches the firings of an alert, and selects the firing with the ID or else the latest. One argument may be empty. */
export function useFirings(fingerprint: string, id: string): QueryResult<Firings> {
  const [intervalMillis, setIntervalMillis] = useState(pendingRefreshMillis);

  const result = useQuery(`alert ${fingerprint} ${id}`, (signal) => fetchFirings(fingerprint, id, signal), {
    intervalMillis,
  });

  const selected = result.data?.selected;
  const settled = selected !== undefined && isSettled(selected);
  useEffect(() => setIntervalMillis(settled ? settledRefreshMillis : pendingRefreshMillis), [settled]);

  return result;
}

async function fetchFirings(fingerprint: string, id: string, signal: AbortSignal): Promise<Firings> {
  const firings = fingerprint ? (await client.listAlerts({ fingerprint }, { signal })).alerts : [];
  let selected = firings.find((firing) => firing.id === id);

  // The link may have no fingerprint, or the firing may be beyond the first page.
  if (id && !selected) selected = (await client.listAlerts({ id }, { signal })).alerts[0];
  if (!fingerprint && selected?.fingerprint) return fetchFirings(selected.fingerprint, id, signal);
  selected ??= firings[0];

  return { selected, others: firings.filter((firing) => firing !== selected) };
}
