import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { ResourceSpansSchema } from "../gen/opentelemetry/proto/trace/v1/trace_pb";
import { SpanNoteSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import { ClockOffsetSchema } from "../gen/triflow/assembly/v1/clock_pb";
import { criticalRows, deepestFailedRow, fullViewport, positionOf, visibleRows, zoom } from "./timeline";
import { buildTrace, hasClockSkew } from "./trace";

const id = (n: number) => new Uint8Array(8).fill(n);
/** Base of the span times, in milliseconds. An offset of none yields an unset timestamp. */
const epoch = 1000;
const none = -epoch;
const nano = (ms: number) => BigInt(epoch + ms) * 1_000_000n;

const span = (n: number, parent: number, from: number, to: number) => ({
  parent,
  span: {
    spanId: id(n),
    name: `s${n}`,
    startTimeUnixNano: nano(from),
    endTimeUnixNano: nano(to),
  },
});

/** Builds a trace. Spans whose parent is missing become roots. */
const build = (...spans: ReturnType<typeof span>[]) =>
  buildTrace(
    [create(ResourceSpansSchema, { scopeSpans: [{ spans: spans.map((s) => s.span) }] })],
    spans.map((s) => {
      const parent = spans.findIndex((other) => other.span.name === `s${s.parent}`);
      return create(SpanNoteSchema, parent < 0 ? {} : { parent });
    }),
  );

const names = (t: ReturnType<typeof build>) => t.sources.map((s) => s.span.name);

test("sorts children by start time", () => {
  const t = build(span(3, 1, 20, 30), span(4, 2, 6, 8), span(2, 1, 5, 10), span(1, 0, 0, 40));
  expect(names(t)).toEqual(["s1", "s2", "s4", "s3"]);
  expect([...t.depth]).toEqual([0, 1, 2, 1]);
  expect([...t.subtree]).toEqual([4, 2, 1, 1]);
  expect(t.length).toBe(40);
});

test("finds the deepest failed span", () => {
  const t = build(span(1, 0, 0, 40), span(2, 1, 5, 10), span(3, 2, 6, 8), span(4, 1, 20, 30), span(5, 1, 30, 35));
  expect(deepestFailedRow(t)).toBe(-1);

  t.error.set([1, 0, 0, 1, 1]);
  expect(names(t)[deepestFailedRow(t)]).toBe("s4");
});

test("detects clock skew when the offset bounds exclude zero", () => {
  const clock = (lower: bigint, upper: bigint) =>
    create(ClockOffsetSchema, { lower: { seconds: lower }, upper: { seconds: upper } });

  expect(hasClockSkew([clock(0n, 0n), clock(-1n, 2n), create(ClockOffsetSchema, {})])).toBe(false);
  expect(hasClockSkew([clock(0n, 0n), clock(-2n, -1n)])).toBe(true);
});

test("applies clock skew corrections", () => {
  const spans = [span(1, 0, 100, 140), span(2, 1, 0, 20)].map((s) => s.span);
  const at = (ms: number) => ({ seconds: BigInt(epoch + ms) / 1000n, nanos: ((epoch + ms) % 1000) * 1e6 });
  const notes = [{ correctedStartTime: at(100) }, { parent: 0, correctedStartTime: at(110) }];

  const t = buildTrace(
    [create(ResourceSpansSchema, { scopeSpans: [{ spans }] })],
    notes.map((n) => create(SpanNoteSchema, n)),
    "adjusted",
  );

  expect([...t.start]).toEqual([0, 10]);
  expect([...t.duration]).toEqual([40, 20]);
  expect(t.length).toBe(40);
});

test("treats orphan spans as roots", () => {
  const t = build(span(1, 0, 0, 10), span(2, 9, 3, 5));
  expect([...t.parent]).toEqual([-1, -1]);
});

test("keeps separate rows for spans that share an ID", () => {
  const [client, server] = [span(1, 0, 1, 10), span(2, 1, 2, 9)];
  server.span.spanId = id(1);
  const t = build(client, server, span(3, 2, 3, 4));
  expect(names(t)).toEqual(["s1", "s2", "s3"]);
  expect([...t.depth]).toEqual([0, 1, 2]);
  expect(t.keys.map((key) => t.rowByKey.get(key))).toEqual([0, 1, 2]);
});

test("invalid timestamps neither extend the trace nor yield negative durations", () => {
  const t = build(
    span(1, 0, 0, 40),
    span(2, 1, 20, 10),
    span(3, 1, 30, none),
    span(4, 1, none, none),
    span(5, 1, none, 35),
  );

  expect(names(t)).toEqual(["s1", "s2", "s3", "s5", "s4"]);
  expect([t.base, t.length]).toEqual([epoch, 40]);
  expect([...t.start]).toEqual([0, 20, 30, 35, 0]);
  expect([...t.duration]).toEqual([40, 0, 0, 0, 0]);
});

test("an empty trace has a non-empty viewport", () => {
  const t = build();
  expect(t.size).toBe(0);
  expect(fullViewport(t).to).toBeGreaterThan(0);
});

test("collapsing hides descendants and maps them to their ancestor", () => {
  const t = build(span(1, 0, 0, 40), span(2, 1, 5, 10), span(3, 2, 6, 8), span(4, 1, 20, 30));
  const visible = visibleRows(t, new Set([1]));
  expect([...visible]).toEqual([0, 1, 3]);
  expect(positionOf(visible, 2)).toBe(1);
});

test("zooming stays inside the trace", () => {
  const bounds = { from: 0, to: 100 };
  expect(zoom(bounds, 0.5, 0, bounds)).toEqual({ from: 0, to: 50 });
  expect(zoom({ from: 0, to: 50 }, 10, 25, bounds)).toEqual(bounds);
});

test("maps critical path segments to rows and gaps", () => {
  const t = build(span(1, 0, 0, 40));

  const segment = (spanId: string, from: number) => ({
    spanId,
    startTime: { seconds: 1n, nanos: from * 1e6 },
    duration: { seconds: 0n, nanos: 5e6 },
    warning: from ? "clocks differ" : "",
  });

  const rows = criticalRows(t, [segment("01".repeat(8), 0), segment("", 10)] as never);
  expect(rows.byRow.get(0)).toEqual([{ from: 0, to: 5, warning: "" }]);
  expect(rows.gaps).toEqual([{ from: 10, to: 15, warning: "clocks differ" }]);
});

test("resolves shared span IDs on the critical path by service", () => {
  const sent = [span(1, 0, 0, 40).span, span(1, 0, 10, 30).span];

  const resourceSpans = (service: string, i: number) => ({
    resource: {
      attributes: [{ key: "service.name", value: { value: { case: "stringValue" as const, value: service } } }],
    },
    scopeSpans: [{ spans: [sent[i]!] }],
  });

  const t = buildTrace(
    [create(ResourceSpansSchema, resourceSpans("front", 0)), create(ResourceSpansSchema, resourceSpans("back", 1))],
    [create(SpanNoteSchema, {}), create(SpanNoteSchema, { parent: 0 })],
  );

  const segment = {
    spanId: "01".repeat(8),
    startTime: { seconds: 1n, nanos: 10e6 },
    duration: { seconds: 0n, nanos: 5e6 },
  };

  expect(criticalRows(t, [{ ...segment, serviceId: "back" }] as never).order).toEqual([1]);
  expect(criticalRows(t, [{ ...segment, serviceId: "front" }] as never).order).toEqual([0]);
});

test("resolves replicas that share a span ID by time", () => {
  const t = build(span(1, 0, 0, 8), span(1, 0, 10, 30));

  const segments = [0, 10e6].map((nanos) => ({
    spanId: "01".repeat(8),
    serviceId: t.services[0],
    startTime: { seconds: 1n, nanos },
    duration: { seconds: 0n, nanos: 5e6 },
  }));

  expect(criticalRows(t, segments as never).order).toEqual([0, 1]);
});
