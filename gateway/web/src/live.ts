// Change notifications from the server, with a polling fallback.

import { live as client } from "./api";
import { cell } from "./cell";
import { ChangeKind } from "./gen/triflow/gateway/v1/gateway_pb";

export type LiveState = "connecting" | "live" | "polling";

/** The state of the notification stream, shown in the sidebar. */
export const liveState = cell<LiveState>("connecting");

type Listener = (kind: ChangeKind, id: string) => void;

const listeners = new Set<Listener>();

const pollMillis = 5000;
const longestPauseMillis = 30_000;

/** Calls the listener on every change until the returned function is called. */
export function onChange(listener: Listener): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Notifies all listeners of a change. */
export function announce(kind: ChangeKind, id: string): void {
  for (const l of [...listeners]) l(kind, id);
}

/** Opens the stream. While it is down, polls and reconnects with exponential backoff from 1 s to 30 s. */
export function startLive(): void {
  let pause = 1000;
  setInterval(() => {
    if (liveState.get() === "polling" && !document.hidden) announce(ChangeKind.RESYNC, "");
  }, pollMillis);
  const watch = async () => {
    try {
      for await (const change of client.watch({})) {
        liveState.set("live");
        pause = 1000;
        announce(change.kind, change.id);
      }
    } catch {
      // Fall back to polling. If the server is down, the next request displays the error.
    }
    liveState.set("polling");
    setTimeout(watch, pause);
    pause = Math.min(pause * 2, longestPauseMillis);
  };
  void watch();
}
