// The parts of the trace of the shop fixtures.

import { create } from "@bufbuild/protobuf";
import { AnyValueSchema, type KeyValue, KeyValueSchema } from "../src/gen/opentelemetry/proto/common/v1/common_pb";
import { duration, timestamp } from "../src/model/time";

export const start = Date.parse("2026-01-02T10:00:00Z");
export const traceId = "0af7651916cd43dd8448eb211c80319c";

export function text(key: string, value: string): KeyValue {
  return create(KeyValueSchema, { key, value: create(AnyValueSchema, { value: { case: "stringValue", value } }) });
}

export function span(id: number, parent: number, name: string, from: number, to: number, failed = false) {
  const nano = (ms: number) => BigInt(start + 30_000 + ms) * 1_000_000n;

  return {
    traceId: Uint8Array.from(Buffer.from(traceId, "hex")),
    spanId: new Uint8Array(8).fill(id),
    parentSpanId: parent ? new Uint8Array(8).fill(parent) : new Uint8Array(),
    name,
    kind: 2,
    startTimeUnixNano: nano(from),
    endTimeUnixNano: nano(to),
    attributes: [text("http.route", "/cart")],
    events: failed
      ? [{ name: "exception", timeUnixNano: nano(to), attributes: [text("exception.type", "Timeout")] }]
      : [],
    status: { code: failed ? 2 : 0, message: failed ? "lock wait timeout" : "" },
  };
}

export const resourceSpans = (service: string, ...spans: ReturnType<typeof span>[]) => ({
  resource: { attributes: [text("service.name", service)] },
  scopeSpans: [{ scope: { name: "go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp" }, spans }],
});

export const segment = (id: string, operation: string, from: number, length: number) => ({
  spanId: id.repeat(8),
  service: "cart",
  serviceId: "cart",
  operation,
  startTime: timestamp(start + 30_000 + from),
  duration: duration(length),
});

export const frame = (serviceId: string, operation: string, depth: number, self: number, total: number) => ({
  serviceId,
  operation,
  depth,
  self: duration(self),
  total: duration(total),
  spans: 1,
});
