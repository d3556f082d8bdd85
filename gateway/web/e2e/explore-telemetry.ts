// Builds and sends the telemetry of explore.test.ts, as OTLP in JSON.

const endpoint = process.env.TRIFLOW_OTLP_URL;

type Attributes = Record<string, string | number>;

export interface Span {
  service: string;
  namespace?: string;
  name: string;
  trace: number;
  id: number;
  parent?: number;
  /** In epoch milliseconds. */
  start: number;
  millis: number;
  isClient?: boolean;
  error?: string;
  attributes?: Attributes;
  exception?: Attributes;
}

export interface LogRecord {
  service: string;
  time: number;
  body: string;
  isError?: boolean;
  attributes?: Attributes;
}

export const traceId = (n: number): string => `abcd${n.toString(16).padStart(28, "0")}`;

const spanId = (n: number) => n.toString(16).padStart(16, "0");
const nanos = (ms: number) => String(BigInt(Math.round(1000 * ms)) * 1000n);

const keyValues = (attributes: Attributes = {}) =>
  Object.entries(attributes).map(([key, value]) => ({
    key,
    value: typeof value === "number" ? { intValue: value } : { stringValue: value },
  }));

const resourceOf = (service: string, namespace = "shop") => ({
  attributes: keyValues({
    "service.name": service,
    "service.namespace": namespace,
    "deployment.environment.name": "test",
  }),
});

async function post(signal: string, tenant: string, body: object): Promise<void> {
  const response = await fetch(`${endpoint}/v1/${signal}`, {
    method: "POST",
    headers: { "Content-Type": "application/json", "X-Scope-OrgID": tenant },
    body: JSON.stringify(body),
  });

  const answer = await response.text();
  if (answer.trim() !== "{}") throw new Error(`send ${signal}: ${response.status} ${answer}`);
}

export function sendSpans(spans: Span[], tenant = "default"): Promise<void> {
  const encode = (s: Span) => ({
    traceId: traceId(s.trace),
    spanId: spanId(s.id),
    parentSpanId: s.parent && spanId(s.parent),
    name: s.name,
    kind: s.isClient ? 3 : 2,
    startTimeUnixNano: nanos(s.start),
    endTimeUnixNano: nanos(s.start + s.millis),
    attributes: keyValues(s.attributes),
    status: s.error === undefined ? {} : { code: 2, message: s.error },
    events: s.exception && [{ name: "exception", timeUnixNano: nanos(s.start), attributes: keyValues(s.exception) }],
  });

  const resourceSpans = [...Map.groupBy(spans, (s) => s.service)].map(([service, own]) => ({
    resource: resourceOf(service, own[0]!.namespace),
    scopeSpans: [{ spans: own.map(encode) }],
  }));

  return post("traces", tenant, { resourceSpans });
}

export function sendLogs(records: LogRecord[], tenant = "default"): Promise<void> {
  const encode = (r: LogRecord) => ({
    timeUnixNano: nanos(r.time),
    severityNumber: r.isError ? 17 : 9,
    body: { stringValue: r.body },
    attributes: keyValues(r.attributes),
  });

  const resourceLogs = [...Map.groupBy(records, (r) => r.service)].map(([service, own]) => ({
    resource: resourceOf(service),
    scopeLogs: [{ logRecords: own.map(encode) }],
  }));

  return post("logs", tenant, { resourceLogs });
}

/** Returns the spans of a request to caller, which calls callee. */
export function call(
  trace: number,
  start: number,
  millis: number,
  caller: string,
  callee: string,
  inner: Partial<Span> = {},
): Span[] {
  const { error } = inner;

  return [
    { service: caller, name: "GET /cart", trace, id: 1, start, millis, error },
    {
      service: caller,
      name: "GET",
      trace,
      id: 2,
      parent: 1,
      start: start + 1,
      millis: millis - 2,
      isClient: true,
      error,
    },
    { service: callee, name: "load", trace, id: 3, parent: 2, start: start + 2, millis: millis - 4, ...inner },
  ];
}

const stackTrace = [
  "TypeError: rate is undefined",
  ...Array.from({ length: 60 }, (_, i) => `    at layer${i} (/app/node_modules/orm/query.js:${i + 1}:7)`),
  "    at computeTax (/app/tax.js:88:12)",
].join("\n");

/** The numbers of the traces that the tests open. */
export const failedTrace = 1000;
export const droppedTrace = 1001;

/** The requests of ten minutes: 200 fast ones, 40 slow ones of one plan, one that fails, and a health check. */
export function shopSpans(now: number): Span[] {
  const spans: Span[] = [];
  for (let n = 1; n <= 240; n++) {
    const isSlow = n % 6 === 0;
    const attributes = { plan: isSlow ? "enterprise" : "free" };
    spans.push(...call(n, now - 605_000 + 2500 * n, (isSlow ? 900 : 20) + (n % 7), "checkout", "cart", { attributes }));
  }

  const start = now - 4000;

  const exception = {
    "exception.type": "TypeError",
    "exception.message": "rate is undefined",
    "exception.stacktrace": stackTrace,
  };

  const redis = { "db.system.name": "redis", "server.address": "cache" };

  return [
    ...spans,
    ...call(failedTrace, start, 30, "storefront", "tax", { error: "no rate", exception }),
    {
      service: "storefront",
      name: "GET",
      trace: failedTrace,
      id: 4,
      parent: 1,
      start,
      millis: 1,
      isClient: true,
      attributes: redis,
    },
    {
      service: "checkout",
      name: "GET /healthz",
      trace: droppedTrace,
      id: 1,
      start,
      millis: 1,
      attributes: { "http.route": "/healthz" },
    },
  ];
}

/** Returns a word without digits, which the miner does not mask. */
const word = (n: number) => `w${n.toString(26).replace(/\d/g, (digit) => "qrstuvwxyz"[Number(digit)]!)}`;

/** The records of ten minutes: 1,100 frequent templates, one that grows, and a new error with one record. */
export function shopLogs(now: number): LogRecord[] {
  const start = now - 600_000;
  const records: LogRecord[] = [];

  for (let n = 0; n < 1100; n++)
    for (const time of [start + n, now - 200_000 + n])
      records.push({ service: `worker-${n % 55}`, time, body: `${word(n)} ${word(n)}-started ${word(n)}-job` });

  for (let n = 0; n < 33; n++) {
    const time = n < 3 ? start + 1000 * n : now - 1000 * n;
    records.push({
      service: "cart",
      time,
      body: `retrying the request ${n}`,
      attributes: { zone: n % 3 ? "east" : "west" },
    });
  }

  return [...records, { service: "tax", time: now - 5000, body: "certificate has expired", isError: true }];
}
