// Change notifications from the server, with a polling fallback.

import { live as client } from "./api";
import { ChangeKind } from "./gen/triflow/gateway/v1/gateway_pb";
import type { StreamState } from "./model/freshness";
import { createStore } from "./store";

/** The state of the notification stream, shown in the sidebar. */
export const liveState = createStore<StreamState>("connecting");

type Listener = (kind: ChangeKind, id: string) => void;

const listeners = new Set<Listener>();

const pollMillis = 5000;
const maxBackoffMillis = 30_000;

/** The server sends a message every 5 s. A stream that misses three is broken. */
const maxSilenceMillis = 17_000;

/** Calls the listener on every change until the returned function is called. */
export function onChange(listener: Listener): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Notifies all listeners of a change. */
export function notifyChange(kind: ChangeKind, id: string): void {
  for (const l of [...listeners]) l(kind, id);
}

/** Opens the stream. While it is down, polls and reconnects with exponential backoff from 1 s to 30 s. */
export function startLive(): void {
  let backoff = 1000;
  setInterval(() => {
    if (liveState.get() === "polling" && !document.hidden) notifyChange(ChangeKind.RESYNC, "");
  }, pollMillis);

  const watch = async () => {
    const controller = new AbortController();
    const abortLater = () => setTimeout(() => controller.abort(), maxSilenceMillis);
    let silence = abortLater();

    try {
      for await (const change of client.watch({}, { signal: controller.signal })) {
        clearTimeout(silence);
        silence = abortLater();

        liveState.set("live");
        backoff = 1000;
        notifyChange(change.kind, change.id);
      }
    } catch {
      // Fall back to polling. If the server is down, the next request displays the error.
    }

    clearTimeout(silence);
    liveState.set("polling");
    setTimeout(watch, backoff);
    backoff = Math.min(backoff * 2, maxBackoffMillis);
  };

  void watch();
}
