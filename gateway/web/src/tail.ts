import { useEffect, useState } from "preact/hooks";
import { type ApiError, logs, toApiError } from "./api";
import type { LogRecord } from "./gen/triflow/logs/v1/logs_pb";
import { millis } from "./model/time";

export const maxTailRecords = 500;
const reconnectMillis = 3000;

/** The state of a live tail. */
export interface Tail {
  /** Newest first. Undefined until the first response. */
  records?: LogRecord[];
  /** Whether the server has omitted records because they arrived too fast. */
  skipped?: boolean;
  error?: ApiError;
}

/** Streams the records that match a query, unless it is undefined. It reconnects after an interruption. */
export function useTail(query: string | undefined): Tail {
  const [tail, setTail] = useState<Tail>({});
  useEffect(() => {
    setTail({});
    if (query === undefined) return;
    const controller = new AbortController();
    const { signal } = controller;

    const follow = async () => {
      try {
        for await (const response of logs.tailLogs({ logs: { query } }, { signal }))
          setTail((t) => ({ records: merge(response.logs, t.records), skipped: t.skipped || response.skipped }));
      } catch (caught) {
        if (signal.aborted) return;
        const error = toApiError(caught);
        setTail((t) => ({ ...t, error }));
        if (error.fields.length > 0) return;
      }

      setTimeout(() => signal.aborted || follow(), reconnectMillis);
    };

    void follow();
    return () => controller.abort();
  }, [query]);
  return tail;
}

/** Adds records, which are oldest first. A new stream repeats some. */
function merge(added: LogRecord[], records: LogRecord[] = []): LogRecord[] {
  const byId = new Map([...added.toReversed(), ...records].map((r) => [r.id, r]));
  return [...byId.values()].sort((a, b) => millis(b.time) - millis(a.time)).slice(0, maxTailRecords);
}
