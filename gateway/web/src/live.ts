// Change notifications from the server, and periodic refreshes for data that has none.

import { Code, ConnectError } from "@connectrpc/connect";
import { live as client } from "./api";
import { ChangeKind } from "./gen/triflow/gateway/v1/gateway_pb";
import type { StreamState } from "./model/freshness";
import { createStore } from "./store";

/** The state of the notification stream, shown in the sidebar. */
export const liveState = createStore<StreamState>("connecting");

type Listener = (kind: ChangeKind, id: string) => void;

const listeners = new Set<Listener>();

/** Statistics, received alerts, rules and the stop switch change without an event. */
const refreshMillis = 5000;
const maxBackoffMillis = 30_000;

/** The server sends a bookmark every 5 s. A stream that misses three is broken. */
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

/**
 * Opens the stream, and refreshes a visible page periodically. If the stream breaks, resumes it with
 * exponential backoff from 1 s to 30 s.
 */
export function startLive(): void {
  const refresh = () => {
    if (!document.hidden) notifyChange(ChangeKind.RESYNC, "");
  };

  setInterval(refresh, refreshMillis);
  document.addEventListener("visibilitychange", refresh);

  let backoff = 1000;
  let resumeToken = "";

  const watch = async () => {
    const controller = new AbortController();
    const abortLater = () => setTimeout(() => controller.abort(), maxSilenceMillis);
    let silence = abortLater();

    try {
      for await (const change of client.watch({ resumeToken }, { signal: controller.signal })) {
        clearTimeout(silence);
        silence = abortLater();

        liveState.set("live");
        backoff = 1000;
        resumeToken = change.resumeToken;
        if (change.kind !== ChangeKind.BOOKMARK) notifyChange(change.kind, change.id);
      }
    } catch (caught) {
      // If the server is down, the next refresh displays the error. Another version may reject the token.
      if (ConnectError.from(caught).code === Code.InvalidArgument) resumeToken = "";
    }

    clearTimeout(silence);
    liveState.set("polling");
    setTimeout(watch, backoff);
    backoff = Math.min(backoff * 2, maxBackoffMillis);
  };

  void watch();
}
