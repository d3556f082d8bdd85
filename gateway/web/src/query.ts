import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { type ApiError, toApiError } from "./api";
import { ChangeKind } from "./gen/triflow/gateway/v1/gateway_pb";
import { onChange } from "./live";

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
  const busy = useRef(false);

  const start = useCallback(() => {
    running.current?.abort();
    if (!key) return;
    const controller = new AbortController();
    running.current = controller;
    busy.current = true;

    const done = () => {
      if (running.current === controller) busy.current = false;
    };

    latest.current(controller.signal).then(
      (data) => {
        done();
        if (!controller.signal.aborted) setState({ key, data });
      },
      (caught) => {
        done();
        if (controller.signal.aborted) return;
        setState((s) => ({ key, data: s.key === key ? s.data : undefined, error: toApiError(caught) }));
      },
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

    const stop = onChange((kind) => {
      if (kind !== refreshOn && kind !== ChangeKind.RESYNC) return;
      clearTimeout(timer);
      timer = setTimeout(start, 150);
    });

    return () => {
      clearTimeout(timer);
      stop();
    };
  }, [start, refreshOn]);

  useEffect(() => {
    if (!intervalMillis) return;

    const timer = setInterval(() => {
      // Do not abort a request that takes longer than the interval.
      if (!document.hidden && !busy.current) start();
    }, intervalMillis);

    return () => clearInterval(timer);
  }, [start, intervalMillis]);

  const current = state.key === key ? state : { key };

  return {
    data: current.data,
    error: current.error,
    loading: key !== "" && current.data === undefined && current.error === undefined,
    reload: start,
  };
}
