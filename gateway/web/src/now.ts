import { cell, useCell } from "./cell";

const now = cell(Date.now());

/** Returns the current time for relative timestamps and re-renders every five seconds. */
export function useNow(): number {
  return useCell(now);
}

/** Starts the clock. Call once. */
export function startNow(): void {
  setInterval(() => now.set(Date.now()), 5000);
}
