// Sender identity, ordering and formatting.

import { Signal } from "../gen/triflow/handoff/v1/handoff_pb";
import type { RejectedCount, Sender } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { compare } from "./compare";
import { formatCount } from "./number";
import { millis } from "./time";

/** The fields that identify a sender. */
export type SenderKey = Pick<Sender, "signal" | "tenant" | "serviceId" | "sdk" | "address" | "credential">;

const signalNames: Record<Signal, string> = {
  [Signal.UNSPECIFIED]: "",
  [Signal.TRACES]: "traces",
  [Signal.LOGS]: "logs",
  [Signal.METRICS]: "metrics",
};

/** Returns the name used in URLs, such as "traces". */
export function signalName(s: Signal): string {
  return signalNames[s];
}

/** Parses a signal name. Unknown names yield UNSPECIFIED. */
export function parseSignal(name: string | null): Signal {
  const found = Object.entries(signalNames).find(([, n]) => n !== "" && n === name);
  return found ? Number(found[0]) : Signal.UNSPECIFIED;
}

export function senderQuery({
  signal,
  tenant,
  serviceId: service,
  sdk,
  address,
  credential,
}: SenderKey): Record<string, string> {
  return { signal: signalName(signal), sender_tenant: tenant, service, sdk, address, credential };
}

export function parseSenderKey(query: URLSearchParams): SenderKey {
  const text = (key: string) => query.get(key) ?? "";

  return {
    signal: parseSignal(query.get("signal")),
    tenant: text("sender_tenant"),
    serviceId: text("service"),
    sdk: text("sdk"),
    address: text("address"),
    credential: text("credential"),
  };
}

/** Returns a unique string key for a sender. */
export function senderId(s: SenderKey): string {
  return JSON.stringify([s.signal, s.tenant, s.serviceId, s.sdk, s.address, s.credential]);
}

const activeWindowMillis = 60_000;

/**
 * Sorts senders active in the last minute by name, so that rows do not jump on refresh, followed by
 * the rest by recency. Ages are relative to the newest batch to avoid relying on the browser's
 * clock.
 */
export function sortSenders(rows: readonly Sender[]): Sender[] {
  const now = Math.max(...rows.map((s) => millis(s.lastTime)));
  const rank = (s: Sender) => Math.max(0, now - millis(s.lastTime) - activeWindowMillis);
  return [...rows].sort((a, b) => rank(a) - rank(b) || compare(a.service, b.service) || a.signal - b.signal);
}

export function rejectedItems(rejected: readonly RejectedCount[]): bigint {
  return rejected.reduce((sum, r) => sum + r.items, 0n);
}

/** Lists rejection reasons by descending count: "12 trace_id, 3 rate", or "none". */
export function rejectionSummary(rejected: readonly RejectedCount[]): string {
  const sorted = [...rejected].sort((a, b) => Number(b.items - a.items));
  return sorted.map((r) => `${formatCount(r.items)} ${r.reason}`).join(", ") || "none";
}

/** "1 batch", "1 280 batches". */
export function batchesText(n: bigint): string {
  return `${formatCount(n)} ${n === 1n ? "batch" : "batches"}`;
}
