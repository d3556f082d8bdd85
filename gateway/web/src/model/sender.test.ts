import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { Signal } from "../gen/triflow/handoff/v1/handoff_pb";
import { RejectedCountSchema, SenderSchema } from "../gen/triflow/ingestion/v1/ingestion_pb";
import {
  batchesText,
  parseSenderKey,
  parseSignal,
  rejectedItems,
  rejectionSummary,
  type SenderKey,
  senderId,
  senderQuery,
  sortSenders,
} from "./sender";
import { timestamp } from "./time";

const specialChars: SenderKey = {
  signal: Signal.LOGS,
  tenant: "a & b",
  serviceId: "käse/%2F?x=1",
  sdk: "go opentelemetry 1.47.0",
  address: "::1",
  credential: "",
};

test("a sender key round-trips through query parameters", () => {
  const written = new URLSearchParams(senderQuery(specialChars)).toString();
  expect(parseSenderKey(new URLSearchParams(written))).toEqual(specialChars);
  expect(parseSenderKey(new URLSearchParams("signal=logs&service=a")).credential).toBe("");
});

test("distinct senders have distinct IDs", () => {
  const ids = [
    specialChars,
    { ...specialChars, tenant: "a" },
    { ...specialChars, credential: "1" },
    { ...specialChars, signal: Signal.TRACES },
  ].map(senderId);

  expect(new Set(ids).size).toBe(4);
});

test("parses unknown signals as unspecified", () => {
  expect([parseSignal("metrics"), parseSignal(""), parseSignal(null), parseSignal("events")]).toEqual([
    Signal.METRICS,
    0,
    0,
    0,
  ]);
});

test("sorts active senders by name, ahead of idle senders", () => {
  const sent = [
    ["a", 10],
    ["cart", 99],
    ["bank", 100],
    ["stock", 30],
    ["cart", 98],
  ] as const;

  const rows = sent.map(([service, at]) => create(SenderSchema, { service, lastTime: timestamp(at * 1000) }));
  expect(sortSenders(rows).map((s) => s.service)).toEqual(["bank", "cart", "cart", "stock", "a"]);
  expect(sortSenders([])).toEqual([]);
});

test("lists rejection reasons by descending count", () => {
  const rejected = [
    ["rate", 3n],
    ["trace_id", 12n],
  ] as const;

  const counts = rejected.map(([reason, items]) => create(RejectedCountSchema, { reason, items }));
  expect(rejectionSummary(counts)).toBe("12 trace_id, 3 rate");
  expect(rejectedItems(counts)).toBe(15n);
  expect(rejectionSummary([])).toBe("none");
  expect([0n, 1n, 2n].map(batchesText)).toEqual(["0 batches", "1 batch", "2 batches"]);
});
