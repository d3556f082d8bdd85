import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { type ApiError, toApiError } from "./api";
import { ChangeKind } from "./gen/triflow/gateway/v1/gateway_pb";
import { onChange } from "./live";
import { createStore } from "./store";

/** The number of queries on the page whose refresh has failed or is overdue. */
export const staleQueries = createStore(0);

/** A request is overdue after the first time. After the second, the next refresh replaces it. */
const [overdueMillis, abandonMillis] = [15_000, 60_000];

/** After a response, a periodic refresh waits for this multiple of its time, so that an open page cannot saturate the server. */
const restFactor = 3;

/** The state of a query. After a failed refresh, error is set and data holds the last successful response. */
export interface QueryResult<T> {
  data: T | undefined;
  error: ApiError | undefined;
  /** True until the first response or error. */
  loading: boolean;
  reload: () => void;
}

export interface RefreshOptions {
  /** Refresh on change notifications of this kind, and on RESYNC. */
  refreshOn?: ChangeKind;
  /** Refresh interval while the tab is visible. */
  intervalMillis?: number;
}

/**
 * Fetches data when the key changes, keeping the previous response during a refresh. The key must
 * cover every input of the request. An empty key disables the query.
 */
export function useQuery<T>(
  key: string,
  fetchData: (signal: AbortSignal) => Promise<T>,
  options: RefreshOptions = {},
): QueryResult<T> {
  const [state, setState] = useState<{ key: string; data?: T; error?: ApiError }>({ key: "" });
  const latest = useRef(fetchData);
  latest.current = fetchData;
  const running = useRef<AbortController>(undefined);
  // The request in flight, and whether another must follow it.
  const pending = useRef<{ start: number; isOutdated: boolean }>(undefined);
  const restsUntil = useRef(0);
  const [isOverdue, setOverdue] = useState(false);
  const isBusy = () => pending.current !== undefined && Date.now() - pending.current.start < abandonMillis;

  const start = useCallback(() => {
    running.current?.abort();
    if (!key) return;
    const controller = new AbortController();
    running.current = controller;

    const request = { start: Date.now(), isOutdated: false };
    pending.current = request;
    const timer = setTimeout(() => setOverdue(true), overdueMillis);

    const finish = (next: Parameters<typeof setState>[0]) => {
      clearTimeout(timer);
      if (controller.signal.aborted) return;

      pending.current = undefined;
      restsUntil.current = Date.now() + restFactor * Math.min(overdueMillis, Date.now() - request.start);
      setOverdue(false);
      setState(next);
      if (request.isOutdated) start();
    };

    latest.current(controller.signal).then(
      (data) => finish({ key, data }),
      (caught) => finish((s) => ({ key, data: s.key === key ? s.data : undefined, error: toApiError(caught) })),
    );
  }, [key]);

  useEffect(() => {
    start();
    return () => running.current?.abort();
  }, [start]);

  const { refreshOn, intervalMillis } = options;
  useEffect(() => {
    if (refreshOn === undefined) return;
    // Debounce bursts of notifications.
    let timer: ReturnType<typeof setTimeout> | undefined;

    // Aborting the request in flight would starve one that is slower than the notifications.
    const refresh = () => {
      if (pending.current && isBusy()) pending.current.isOutdated = true;
      else start();
    };

    const stop = onChange((kind) => {
      if (kind !== refreshOn && kind !== ChangeKind.RESYNC) return;
      clearTimeout(timer);
      timer = setTimeout(refresh, 150);
    });

    return () => {
      clearTimeout(timer);
      stop();
    };
  }, [start, refreshOn]);

  useEffect(() => {
    if (!intervalMillis) return;

    const refresh = () => {
      // Do not abort a request that takes longer than the interval.
      if (!document.hidden && !isBusy() && Date.now() >= restsUntil.current) start();
    };

    const timer = setInterval(refresh, intervalMillis);
    document.addEventListener("visibilitychange", refresh);

    return () => {
      clearInterval(timer);
      document.removeEventListener("visibilitychange", refresh);
    };
  }, [start, intervalMillis]);

  const current = state.key === key ? state : { key };

  // An error such as "not found" is a current answer, unless older data is still shown.
  const hasFailed = current.error !== undefined && (current.error.retryable || current.data !== undefined);
  const isRefreshed = key !== "" && (refreshOn !== undefined || Boolean(intervalMillis));
  const isStale = isRefreshed && (hasFailed || isOverdue);

  useEffect(() => {
    if (!isStale) return;

    staleQueries.set(staleQueries.get() + 1);
    return () => staleQueries.set(staleQueries.get() - 1);
  }, [isStale]);

  return {
    data: current.data,
    error: current.error,
    loading: key !== "" && current.data === undefined && current.error === undefined,
    reload: start,
  };
}
