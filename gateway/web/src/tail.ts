import { useEffect, useState } from "preact/hooks";
import { type ApiError, assembly, logs, toApiError } from "./api";
import type { SpanSummary } from "./gen/triflow/assembly/v1/assembly_pb";
import type { LogRecord } from "./gen/triflow/logs/v1/logs_pb";
import { millis } from "./model/time";

export const maxTailRecords = 500;
const reconnectMillis = 3000;

// Spans arrive by the hundreds, so each update replaces most rows. These two limits bound the work of the browser.
export const maxTailSpans = 100;
const renderMillis = 1000;

/** The state of a live tail of logs. */
export interface Tail {
  /** Newest first. Undefined until the first response. */
  records?: LogRecord[];
  /** Whether the server has omitted records because they arrived too fast. */
  skipped?: boolean;
  error?: ApiError;
}

/** The state of a live tail of spans. */
export interface SpanTail {
  /** Latest arrival first. Undefined until the first response. */
  spans?: SpanSummary[];
  /** The number of spans that the server has omitted because they arrived too fast. */
  dropped?: number;
  /** Addresses of the assembly replicas whose spans are not included. */
  missingReplicas?: string[];
  error?: ApiError;
}

/** Streams the records that match a query, unless it is undefined. */
export function useTail(query: string | undefined): Tail {
  return useStream(
    query,
    (signal) => logs.tailLogs({ logs: { query } }, { signal }),
    (tail: Tail, response): Tail => ({
      records: merge(response.logs, tail.records),
      skipped: tail.skipped || response.skipped,
    }),
  );
}

/** Streams the spans that match a query. */
export function useSpanTail(query: string): SpanTail {
  return useStream(
    query,
    (signal) => assembly.tailSpans({ spans: { query } }, { signal }),
    (tail: SpanTail, response): SpanTail => ({
      spans: mergeSpans(response.spans, tail.spans),
      dropped: (tail.dropped ?? 0) + Number(response.dropped),
      missingReplicas: response.missingReplicas,
    }),
  );
}

/**
 * Reduces the responses of a stream to a state, which is empty at first and whenever the key changes. It opens no stream
 * while the key is undefined. It reconnects after an interruption. It renders at most once in renderMillis.
 */
function useStream<State extends { error?: ApiError }, Response>(
  key: string | undefined,
  open: (signal: AbortSignal) => AsyncIterable<Response>,
  reduce: (state: Partial<State>, response: Response) => State,
): Partial<State> {
  const [state, setState] = useState<Partial<State>>({});
  useEffect(() => {
    setState({});
    if (key === undefined) return;
    const controller = new AbortController();
    const { signal } = controller;

    let latest: Partial<State> = {};
    let isThrottled = false;

    const update = (next: Partial<State>) => {
      latest = next;
      if (isThrottled || signal.aborted) return;

      setState(next);
      isThrottled = true;

      setTimeout(() => {
        isThrottled = false;
        if (latest !== next) update(latest);
      }, renderMillis);
    };

    const follow = async () => {
      try {
        for await (const response of open(signal)) update(reduce(latest, response));
      } catch (caught) {
        if (signal.aborted) return;
        const error = toApiError(caught);
        update({ ...latest, error });
        if (error.fields.length > 0) return;
      }

      setTimeout(() => signal.aborted || follow(), reconnectMillis);
    };

    void follow();
    return () => controller.abort();
  }, [key]);
  return state;
}

/** Adds records, which are oldest first. A new stream repeats some. */
function merge(added: LogRecord[], records: LogRecord[] = []): LogRecord[] {
  const byId = new Map([...added.toReversed(), ...records].map((r) => [r.id, r]));
  return [...byId.values()].sort((a, b) => millis(b.time) - millis(a.time)).slice(0, maxTailRecords);
}

/** Identifies a span. A client and its server can share a span ID. */
export const spanKey = (s: SpanSummary): string => `${s.traceId}-${s.spanId}-${s.kind}`;

/** Adds spans, which are in order of arrival. A sender that retries repeats some. */
function mergeSpans(added: SpanSummary[], spans: SpanSummary[] = []): SpanSummary[] {
  const byKey = new Map([...added.toReversed(), ...spans].map((s) => [spanKey(s), s]));
  return [...byKey.values()].slice(0, maxTailSpans);
}
