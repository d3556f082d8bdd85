import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { ResourceSpansSchema, Status_StatusCode } from "../gen/opentelemetry/proto/trace/v1/trace_pb";
import { SpanNoteSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import { IncidentSchema } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { availableView, faultRow, harmedQuery, logQuery, stackTrace } from "./investigation";
import { buildTrace } from "./trace";

const incident = (fields: MessageInitShape<typeof IncidentSchema>) => create(IncidentSchema, fields);
const text = (key: string, value: string) => ({ key, value: { value: { case: "stringValue" as const, value } } });

/** Returns a trace in which each span is the child of the previous one. */
function chain(...spans: { service: string; millis: number; failed?: boolean; stack?: string }[]) {
  const resourceSpans = spans.map(({ service, millis, failed, stack }, i) =>
    create(ResourceSpansSchema, {
      resource: { attributes: [text("service.name", service)] },
      scopeSpans: [
        {
          spans: [
            {
              spanId: Uint8Array.of(0, 0, 0, 0, 0, 0, 0, i + 1),
              startTimeUnixNano: 1_000_000n,
              endTimeUnixNano: BigInt(1 + millis) * 1_000_000n,
              status: { code: failed ? Status_StatusCode.ERROR : Status_StatusCode.UNSET },
              events: stack ? [{ attributes: [text("exception.stacktrace", stack)] }] : [],
            },
          ],
        },
      ],
    }),
  );

  return buildTrace(
    resourceSpans,
    spans.map((_, i) => create(SpanNoteSchema, { parent: i - 1 })),
  );
}

test("selects the harmed requests of the worst operation", () => {
  const query = (harm: string, operation: string) =>
    harmedQuery(incident({ impact: { serviceId: "web", operation, harm } }));

  expect(query("failed", "POST /pay")).toBe('service=web { name = "POST /pay" } status=error');
  expect(query("degraded", "web")).toBe("service=web { status = error }");
});

test("searches the logs of the caller of a dependency", () => {
  const causes = [{ serviceId: "redis@cache", propagationPath: ["redis@cache", "cart", "web"] }];
  expect(logQuery(incident({ causes }))).toBe("service=cart");
});

test("finds the deepest failed span of the cause and its stack trace", () => {
  const trace = chain(
    { service: "web", millis: 9, failed: true, stack: "of web" },
    { service: "cart", millis: 8, failed: true, stack: "of cart" },
    { service: "cart", millis: 7, failed: true },
    { service: "db", millis: 6, failed: true },
  );

  expect(faultRow(trace, "cart")).toBe(2);
  expect(stackTrace(trace, 2)).toBe("of cart");
  expect(faultRow(trace, "unknown")).toBe(3);
  expect(stackTrace(trace, 3)).toBe("");
});

test("finds the span in which a slow service spends its time", () => {
  const trace = chain(
    { service: "web", millis: 100 },
    { service: "cart", millis: 99 },
    { service: "cart", millis: 90 },
  );

  expect(faultRow(trace, "cart")).toBe(2);
  expect(faultRow(trace, "unknown")).toBe(-1);
});

test.each([
  [true, true, "traces comparison flame_graph map logs service"],
  [true, false, "traces comparison flame_graph map signals service"],
  [false, true, "logs signals signals signals logs service"],
  [false, false, "signals signals signals signals signals service"],
])("leads to views with data if traces=%s and logs=%s", (hasTraces, hasLogs, want) => {
  const views = ["traces", "comparison", "flame_graph", "map", "logs", "service"];
  expect(views.map((view) => availableView(view, { hasTraces, hasLogs })).join(" ")).toBe(want);
});
