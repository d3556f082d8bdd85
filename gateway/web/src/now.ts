import { createStore, useStore } from "./store";

const now = createStore(Date.now());

/** Returns the current time for relative timestamps and re-renders every five seconds. */
export function useNow(): number {
  return useStore(now);
}

/** Starts the clock. Call once. */
export function startNow(): void {
  setInterval(() => now.set(Date.now()), 5000);
}
