// API fixtures for a small shop with a slow cart database.

import { RetentionLimit } from "../src/gen/triflow/gateway/v1/disk_pb";
import { duration, timestamp } from "../src/model/time";
import { diffHandlers } from "./diff-fixtures";
import { incidentHandlers } from "./incident-fixtures";
import { ingestionHandlers } from "./ingestion-fixtures";
import { remediationHandlers } from "./remediation-fixtures";
import { samplingHandlers } from "./sampling-fixtures";
import type { Handlers } from "./server";
import { frame, resourceSpans, segment, span, start, text, traceId } from "./trace-fixtures";

const at = (seconds: number) => timestamp(start + seconds * 1000);
const otherTraceId = "1bf7651916cd43dd8448eb211c80319d";

const red = {
  rate: 12.5,
  errorRatio: 0.08,
  p50: duration(12),
  p90: duration(80),
  p99: duration(240),
  requests: 750n,
  meanConcurrency: 0.42,
  peakConcurrency: 3,
  utilisation: 0.34,
};

const names = ["cart", "cart-db", "frontend"];
const services = names.map((name, i) => ({ id: name, name, kind: i === 1 ? 2 : 1, red, lastSeenTime: at(60) }));

const edges = [
  {
    client: "cart",
    server: "cart-db",
    clientId: "cart",
    serverId: "cart-db",
    connectionWait: { p90: duration(7) },
    red,
  },
  { client: "frontend", server: "cart", clientId: "frontend", serverId: "cart", red, asynchronous: true },
];

const entries = [
  {
    serviceId: "frontend",
    spanName: "GET /checkout",
    requests: 100n,
    timedRequests: 100n,
    failed: 8n,
    seconds: 20,
    charges: [
      { ownerId: "cart", ownerKind: 1, part: 1, seconds: 15, calls: 100n, failed: 8n },
      { ownerId: "frontend", ownerKind: 1, part: 1, seconds: 5, calls: 100n },
    ],
  },
  {
    serviceId: "cart",
    spanName: "expire carts",
    requests: 10n,
    timedRequests: 10n,
    seconds: 1,
    charges: [
      { ownerId: "cart-db", ownerKind: 2, part: 3, clientId: "cart", seconds: 0.8, calls: 30n },
      { ownerId: "cart", ownerKind: 1, part: 1, seconds: 0.2, calls: 10n },
    ],
  },
];

const series = { name: "service.latency.p90", labels: { service: "cart" } };

const anomaly = {
  id: "a1",
  series,
  service: "cart",
  serviceId: "cart",
  direction: 1,
  kind: 2,
  unit: "s",
  score: 9.2,
  value: 0.4,
  expected: 0.03,
  scale: 0.01,
  startTime: at(20),
  lastTime: at(50),
  confidence: 0.97,
};

const summary = {
  traceId,
  rootService: "frontend",
  rootServiceId: "frontend",
  rootOperation: "GET /cart",
  startTime: at(30),
  duration: duration(120),
  spanCount: 3,
  errorCount: 1,
  serviceIds: names,
  state: 3,
  incompleteReason: "1 span has a missing parent",
  phase: 3,
  missingSpanCount: 1,
  completeness: 0.75,
  settleTime: at(42),
  error: "cart-db: lock wait timeout",
  policy: "errors",
  adjustedCount: 1,
};

const record = {
  id: "0e".repeat(16),
  time: at(31),
  service: "cart",
  serviceId: "cart",
  severityNumber: 17,
  body: "lock wait 42",
  traceId,
  spanId: "02".repeat(8),
  templateId: "t1",
};

/** Returns handlers for all services, with fresh state. */
export function shopHandlers(): Handlers {
  return {
    ...remediationHandlers(),
    "CallerService/GetCaller": () => ({ tenant: "default", clusterAccess: true, canSelectTenant: true }),
    ...diffHandlers(),
    ...ingestionHandlers(),
    ...samplingHandlers(traceId),
    "AssemblyService/ListServices": () => ({ services }),
    "AssemblyService/GetService": () => ({
      service: services[0],
      operations: [
        { name: "GET /cart", red },
        { name: "GET /cart/changes", red, waitsByDesign: true },
      ],
      instances: [{ id: "cart-0", version: "1.2", red, lastSeenTime: at(60) }],
      versions: [{ version: "1.2", red, lastSeenTime: at(60) }],
      callers: [edges[1]],
      callees: [edges[0]],
    }),
    "AssemblyService/ListCharges": (request) => {
      const { service } = request as unknown as { service: string };
      return { entries: entries.filter((e) => !service || e.serviceId === service) };
    },
    "AssemblyService/ListStatements": () => ({
      statements: [{ text: "SELECT id FROM carts WHERE owner = ?", calls: 20, failedCalls: 1, seconds: 3 }],
      traces: { traces: 20 },
    }),
    "AssemblyService/CheckInstrumentation": () => {
      const gap = {
        rule: "span-names",
        scoreRule: "SPA-003",
        title: "Span names contain IDs",
        serviceIds: ["cart"],
        questions: [1, 3],
        evidence: "40 of 50 sampled requests have an ID in their name.",
        example: "PUT /items/17",
        exampleTraceId: traceId,
        fix: "Name spans after the route.",
      };

      const questions = [4, 1, 2, 1, 3].map((answerable, i) => ({ question: i + 1, answerable }));
      return { services: [{ serviceId: "cart", sampledSpans: 90n, questions, gaps: [gap] }], gaps: [gap] };
    },
    "AssemblyService/ListEntities": () => ({
      entities: [
        {
          id: "pod:cart-0",
          kind: 6,
          name: "cart-0",
          serviceIds: ["cart"],
          signals: ["metrics"],
          firstSeenTime: at(0),
          lastSeenTime: at(60),
          relations: [{ kind: 2, entityId: "host:node-1" }],
        },
      ],
    }),
    "AssemblyService/GetGraph": () => ({ services, edges }),
    "AssemblyService/SearchTraces": () => ({
      traces: [summary, { ...summary, traceId: otherTraceId, duration: duration(20), error: "", state: 2, phase: 2 }],
      moreOpen: true,
    }),
    "StoreService/AggregateTraces": () => ({
      groups: [
        { values: ["2026-01-02T10:00:00Z", "0.0220971"], count: 9, kept: 9n },
        { values: ["2026-01-02T10:00:30Z", "0.125"], count: 1, kept: 1n, errorRatio: 1 },
      ],
    }),
    "AssemblyService/CompareTwoTraces": () => ({
      spans: [
        { serviceId: "frontend", operation: "GET /cart", count: 1, otherCount: 1 },
        { serviceId: "frontend", operation: "render", depth: 1, count: 1, otherCount: 1 },
        { serviceId: "cart", operation: "cart.Get", depth: 1, count: 1, otherCount: 1 },
        {
          serviceId: "cart-db",
          operation: "SELECT cart",
          depth: 2,
          count: 3,
          otherCount: 1,
          pathTime: duration(80),
          otherPathTime: duration(4),
          spanId: "03".repeat(8),
          otherSpanId: "04".repeat(8),
        },
      ],
      duration: duration(120),
      otherDuration: duration(20),
    }),
    "AssemblyService/CompareTraces": () => ({
      selected: { traces: 40 },
      baseline: { traces: 7 },
      duration: { selected: duration(120), baseline: duration(20) },
      facts: [
        {
          facts: [{ kind: 4, serviceId: "cart-db", name: "host.name", value: "db-3" }],
          selected: 0.95,
          baseline: 0.3,
          difference: { value: 0.65, low: 0.5, high: 0.7 },
        },
      ],
      times: [
        {
          serviceId: "cart-db",
          operation: "SELECT cart",
          selected: duration(80),
          baseline: duration(4),
          difference: { value: 0.9, low: 0.7, high: 0.98 },
        },
      ],
      calls: [{ serviceId: "cart", operation: "cart.Get", selected: 3, baseline: 1 }],
    }),
    "AssemblyService/GetBottlenecks": () => ({
      traces: { traces: 40 },
      slow: { traces: 2 },
      slowDuration: duration(110),
      bottlenecks: [
        {
          serviceId: "cart-db",
          operation: "SELECT cart",
          slowShare: 0.7,
          restShare: 0.1,
          difference: 0.6,
          low: 0.45,
          high: 0.72,
          slowTime: duration(80),
          restTime: duration(4),
        },
        { slowShare: 0.1, restShare: 0.2, slowTime: duration(2), restTime: duration(3) },
      ],
    }),
    "AssemblyService/GetFlameGraph": (request) => ({
      frames: [
        frame("frontend", "GET /cart", 0, 20, 120),
        frame("cart", "cart.Get", 1, 20, 100),
        frame("cart-db", "SELECT cart", 2, 78, 78),
        ...Array.from({ length: 40 }, (_, i) => frame("cart-db", `SELECT item ${i}`, 2, 0.05, 0.05)),
      ],
      traces: (request as unknown as { traceId: string }).traceId ? 1 : 40,
    }),
    "AssemblyService/GetTrace": () => ({
      summary,
      resourceSpans: [
        resourceSpans("frontend", span(1, 0, "GET /cart", 0, 120)),
        resourceSpans("cart", span(2, 1, "cart.Get", 10, 110)),
        resourceSpans("cart-db", span(3, 2, "SELECT cart", 20, 100, true)),
      ],
      spanNotes: [{ place: 2 }, { place: 1, parent: 0 }, { place: 1, parent: 1 }],
      findings: [{ kind: 4, spanId: "03".repeat(8), detail: "Host clock is 2 ms behind." }],
    }),
    "AssemblyService/GetCriticalPath": () => ({
      segments: [segment("01", "GET /cart", 0, 10), segment("03", "SELECT cart", 20, 80)],
      shares: [{ serviceId: "cart-db", operation: "SELECT cart", duration: duration(80), share: 0.8 }],
      status: 1,
    }),
    "AssemblyService/GetExecutionOrder": () => ({
      sections: [
        { parentSpanId: "01".repeat(8), spanIds: ["02".repeat(8), "03".repeat(8)], shape: 3, distributed: true },
        { parentSpanId: "02".repeat(8), spanIds: ["03".repeat(8)], shape: 1 },
      ],
      operations: [
        {
          serviceId: "cart-db",
          operation: "SELECT cart",
          spans: 4,
          p50: duration(20),
          max: duration(80),
          rate: 33,
          maxConcurrency: 3,
          meanConcurrency: 1.4,
          utilisation: 0.66,
        },
      ],
      violations: ["Host clock is 2 ms behind.", "cart cart.Get: has a link to frontend GET /cart, which begins later"],
    }),
    "AssemblyService/GetControlFlow": () => ({
      state: 3,
      flows: [
        { kind: 1, spans: 2 },
        { kind: 5, spans: 2 },
      ],
      moves: [{ event: 1, time: at(0) }, { event: 2, time: at(0), detail: "kept: an error" }, { event: 3 }],
    }),
    "AssemblyService/ListControlFaults": () => ({
      faults: [
        {
          pattern: 1,
          cause: "context_dropped",
          clientId: "frontend",
          serviceId: "cart",
          operation: "GET /cart",
          count: 12n,
          firstTime: at(0),
          lastTime: at(0),
          traceIds: [traceId],
          detail: "cart GET /cart started a new trace during a call from frontend",
        },
      ],
    }),
    "AssemblyService/GetLedger": () => ({
      received: 100n,
      kept: 40n,
      dropped: [{ reason: "sampled_out", spans: 50n }],
      duplicates: 4n,
      pending: 6n,
    }),
    ...incidentHandlers(at, traceId, anomaly),
    "DiagnosisService/ListMetricMeanings": () => ({
      metrics: [
        { name: "orders_placed", class: "unknown", harmful: "either" },
        {
          name: "up",
          mapped: true,
          class: "status",
          rules: ["states: [{symptom: failed_scrapes, below: 1, for: 5m}]"],
        },
      ],
    }),
    "DiagnosisService/ListServiceStates": () => ({
      states: names.map((service, i) => ({
        service,
        serviceId: service,
        state: [3, 2, 1][i],
        posterior: [{ failing: 0.8, degraded: 0.2 }, { degraded: 1 }, { healthy: 1 }][i],
        reason: i < 2 ? "Latency increased." : "",
      })),
    }),
    "NameService/ResolveName": (request) => {
      const { text } = request as unknown as { text: string };
      return { resolved: text, suggestions: names.filter((id) => id.includes(text)).map((id) => ({ id, label: id })) };
    },
    "AlertService/ListAlerts": () => ({
      alerts: [
        {
          id: "al1",
          name: "HighErrorRatio",
          startTime: anomaly.startTime,
          serviceId: "cart",
          diagnosis: { id: "i1", title: "cart is failing" },
        },
        {
          id: "al2",
          name: "ErrorBudgetBurn",
          startTime: anomaly.startTime,
          reason:
            "The labels match no entity that has telemetry. The rule needs a label such as service, job, deployment, pod or node.",
        },
      ],
    }),
    "AnomalyService/ListAnomalies": () => ({ anomalies: [anomaly] }),
    "AnomalyService/GetAnomaly": () => ({
      anomaly: { ...anomaly, contributions: [{ series, unit: "s", share: 1, value: 0.4 }] },
      points: [0.03, 0.03, 0.2, 0.4, 0.35].map((value, i) => ({
        time: at(10 * i),
        value,
        band: { expected: 0.03, upper: 0.06 },
      })),
    }),
    "AnomalyService/LocalizeAnomaly": () => ({
      measure: "mean request duration of cart",
      unit: "s",
      breakdowns: [
        {
          attributes: ["span.name"],
          outcome: 2,
          causes: [{ attributes: { "span.name": "GET /cart" }, value: 0.4, share: 1 }],
        },
      ],
    }),
    "AnomalyService/QuerySeries": () => ({
      series: [{ series, unit: "s", times: [0, 10, 20, 30, 40].map(at), values: [0.03, 0.03, 0.2, 0.4, 0.35] }],
    }),
    "AnomalyService/ChartMetrics": () => ({
      series: ["cart", "frontend"].map((service) => ({
        labels: { service },
        points: [0, 10, 20].map((seconds) => ({ time: at(seconds), value: seconds })),
      })),
    }),
    "LogsService/SearchLogs": () => ({ logs: [record] }),
    "LogsService/GetTraceLogs": () => ({ matches: [{ log: record, method: 1, confidence: 1 }] }),
    "LogsService/ListParameters": () => ({
      records: 1,
      parameters: [{ distinctValues: 1, topValues: [{ value: "42", count: 1 }] }],
    }),
    "LogsService/GetLog": () => ({
      log: {
        ...record,
        tenant: "shop",
        attributes: [text("db.statement", "SELECT 1")],
        resource: { attributes: [text("k8s.pod.name", "cart-0")] },
        scope: { name: "cart.db", version: "2" },
      },
    }),
    "LogsService/AggregateLogs": () => ({
      groups: [
        { values: ["2026-01-02T10:00:00Z", "info"], count: 40n },
        { values: ["2026-01-02T10:00:00Z", "error"], count: 2n },
        { values: ["2026-01-02T10:05:00Z", "warn"], count: 8n },
      ],
    }),
    "LogsService/ListTemplates": () => ({
      templates: [
        {
          id: "t1",
          service: "cart",
          serviceId: "cart",
          template: "lock wait <*>",
          count: 12n,
          firstTime: at(21),
          lastTime: at(40),
          maxSeverityNumber: 17,
          rate: 0.4,
        },
      ],
    }),
    "DiskService/ListVolumes": () => ({
      volumes: [
        {
          service: "all",
          totalBytes: 42_949_672_960n,
          freeBytes: 3_221_225_472n,
          budgetBytes: 38_000_000_000n,
          stores: [
            {
              name: "traces",
              usedBytes: 38_000_000_000n,
              retention: { seconds: 259_200n },
              oldestAge: { seconds: 190_000n },
              limitedBy: RetentionLimit.DISK,
            },
          ],
        },
      ],
    }),
    "MemoryService/ListProcesses": () => ({
      processes: [
        {
          service: "all",
          limitBytes: 536_870_912n,
          runtimeBytes: 400_000_000n,
          liveBytes: 300_000_000n,
          holders: [{ name: "pending_spans", usedBytes: 8_000_000n, shareBytes: 134_217_728n }],
        },
      ],
    }),
    "ConfigService/GetConfig": () => ({
      settings: [
        {
          name: "assembly-trace-idle-timeout",
          value: "2s",
          default: "2s",
          help: "Idle time before a trace is flushed.",
        },
      ],
    }),
  };
}
