// The scopes, searches and links of the view "What is different?".

import type { Incident } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { type Difference, type Fact, FactKind, type Period, Tone } from "../gen/triflow/diagnosis/v1/diff_pb";
import { escapeRegex, serviceOf } from "./promql";
import type { Bounds } from "./range";
import { attributeCondition, condition, selectedService } from "./search";
import { parseServiceId, serviceHref } from "./service";
import { millis } from "./time";

/** A part of the system, with the names of DiffRequest and of the URL parameters. An empty field selects everything. */
export type Scope = { service?: string; route?: string; environment?: string };

/** The labels that name a route and an environment, in the order that the server uses for alerts. */
const routeLabels = ["http_route", "route", "uri", "handler", "span_name"];
const environmentLabels = ["deployment_environment_name", "deployment_environment", "environment", "env"];

/** Returns the scope that the labels of a series or alert name. */
export function labelScope(labels: Record<string, string>): Scope {
  const first = (names: string[]) => names.map((name) => labels[name]).find(Boolean);
  return { service: serviceOf(labels), route: first(routeLabels), environment: first(environmentLabels) };
}

/** Returns the scope of a trace or log search. Negations, alternatives and wildcards do not narrow the scope. */
export function searchScope(query: string): Scope {
  if (/\b(NOT|OR)\b/.test(query)) return {};

  const [, quoted, bare = ""] = /(?:^|\s)(?:operation|http\.route)=(?:"([^"\\]*)"|([^\s"~]+))/.exec(query) ?? [];
  const exact = (value: string) => (value.includes("*") ? "" : value);
  return { service: exact(selectedService(query)), route: exact(quoted ?? bare) };
}

/** Returns the scope of stored facts. The view selects at most one service and one route, so it omits longer lists. */
export function storedScope({ services, routes, environment }: Difference): Scope {
  const only = (names: string[]) => (names.length === 1 ? names[0] : "");
  return { service: only(services), route: only(routes), environment };
}

export function periodBounds({ startTime, endTime }: Period): Bounds {
  return { from: millis(startTime), to: millis(endTime) };
}

/** The longest period for which an incident stores facts. */
const incidentPeriodMillis = 5 * 60_000;

/** Returns the period of the stored facts of an incident, or else the first minutes of the incident. */
export function incidentPeriod({ view, difference, startTime, endTime, lastTime }: Incident): Bounds {
  const period = view?.period ?? difference?.period;
  if (period) return periodBounds(period);

  const from = millis(startTime);
  return { from, to: Math.min(from + incidentPeriodMillis, millis(endTime ?? lastTime ?? startTime)) };
}

/** Returns the longest part of a baseline, because a trace search has one time range. The latest part wins a tie. */
export function longestBaseline({ baseline }: Difference): Bounds | undefined {
  return baseline
    .map(periodBounds)
    .sort((a, b) => a.to - a.from - (b.to - b.from))
    .at(-1);
}

/** The shortest time that the charts show before and after the period. */
const minMarginMillis = 60_000;

/** Returns the time axis for a period and its baseline. The margin after the period ends no later than now. */
export function chartBounds(period: Bounds, baseline: Bounds[], now: number): Bounds {
  const margin = Math.max(minMarginMillis, (period.to - period.from) / 2);
  const from = Math.min(period.from - margin, ...baseline.map((b) => b.from));
  return { from: Math.max(0, from), to: Math.max(period.to, Math.min(now, period.to + margin)) };
}

/** Matches the span names of a route: "/cart" also selects "GET /cart". */
const routePattern = (route: string) => JSON.stringify(`(.* )?${escapeRegex(route)}`);

/** Returns the trace search for a scope. serviceCondition selects the spans of its service or dependency. */
export function traceQuery({ service, route, environment }: Scope, serviceCondition: string): string {
  const conditions = [serviceCondition];

  if (route) {
    // A callee can have a route of the same name, so the span must be in the service.
    const inService = service ? `span:service = ${JSON.stringify(parseServiceId(service).name)} && ` : "";
    conditions.push(`{ ${inService}(name =~ ${routePattern(route)} || span.http.route = ${JSON.stringify(route)}) }`);
  }

  if (environment) {
    const value = JSON.stringify(environment);
    conditions.push(
      `{ resource.deployment.environment.name = ${value} || resource.deployment.environment = ${value} }`,
    );
  }

  return conditions.join(" ").trim();
}

/** Returns PromQL for the charts of a scope. Rates are measured over windowMillis. */
export function chartQueries(scope: Scope, windowMillis: number) {
  const { name, namespace, environment: ownEnvironment } = parseServiceId(scope.service ?? "");
  const environment = ownEnvironment || scope.environment;

  const rate = (metric: string, ...matchers: (string | undefined)[]) =>
    `sum(rate(${metric}{${matchers.filter(Boolean).join(", ")}}[${windowMillis}ms]))`;

  const serviceMatchers = (label: string, prefix: string) => [
    name && `${label}=${JSON.stringify(name)}`,
    namespace && `${prefix}service_namespace=${JSON.stringify(namespace)}`,
    environment && `${prefix}deployment_environment_name=~${JSON.stringify(`${escapeRegex(environment)}|`)}`,
  ];

  // A dependency sends no spans, so its callers measure it.
  const requestRate = (spanMetric: string, callMetric: string, status = "") => {
    const route = scope.route && `span_name=~${routePattern(scope.route)}`;
    const spans = rate(`traces_spanmetrics_${spanMetric}`, ...serviceMatchers("service", ""), route, status);
    if (!name || route) return spans;

    return `(${spans} or ${rate(`traces_service_graph_request_${callMetric}`, ...serviceMatchers("server", "server_"))})`;
  };

  const requests = requestRate("calls_total", "total");
  const failures = requestRate("calls_total", "failed_total", 'status_code="STATUS_CODE_ERROR"');

  const idPart = (value = "") => escapeRegex(value.replaceAll(",", ",,")) || "([^,]|,,)*";
  const idPattern = `${idPart(name)}(,namespace=${idPart(namespace)})?(,environment=${idPart(environment)})?`;
  const sender = `service_id=~${JSON.stringify(idPattern)}`;
  const logs = rate("triflow_log_records_total", sender);

  return {
    requests,
    errors: `(${failures} or 0 * ${requests}) / ${requests}`,
    latency: `histogram_quantile(0.9, ${requestRate("latency", "client_seconds")})`,
    logs,
    errorLogs: `${rate("triflow_log_records_total", sender, 'severity="error"')} or 0 * ${logs}`,
  };
}

/** A link from a fact to its data, without the time range. */
export interface FactLink {
  path: string;
  query?: Record<string, string>;
}

// These lists have every attribute from which pkg/trace/spanclass reads a status.
const httpStatusKeys = ["http.response.status_code", "http.status_code", "status"];

const rpcStatusKeys = [
  "rpc.status_code",
  "rpc.response.status_code",
  "rpc.grpc.status_code",
  "rpc.connect_rpc.error_code",
  "grpc.status_code",
  "response_code",
];

/** The gRPC status codes, by their number. */
const rpcStatuses = `OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED
  RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS
  UNAUTHENTICATED`.split(/\s+/);

/** Returns the alternative conditions for a response with an HTTP or gRPC status. */
function statusConditions(status: string): string[] {
  if (/^\d{3}$/.test(status)) return httpStatusKeys.map((key) => attributeCondition(key, status));
  if (!rpcStatuses.includes(status)) return [];

  // Libraries record the number, or a name such as NOT_FOUND, not_found or NotFound.
  const pattern = `(?i)${rpcStatuses.indexOf(status)}|${status.replaceAll("_", "_?").replace("LLED", "LL?ED")}`;
  return rpcStatusKeys.map((key) => `${key}=~"${pattern}"`);
}

/** The alternative conditions for a span that records an error, but need not have the status error. */
const recordedErrorConditions = ["event=exception", "error.message=*", "lettuce.command.error=*"];

/** Returns the condition for the failed spans of a fact. A span can count as a failure without the status error. */
function failureCondition({ kind, text }: Fact): string {
  const [statement = ""] = text.split(/["“]/);
  const [, status = ""] = / with status (\w+)/.exec(statement) ?? [];
  const alternatives = statusConditions(status);

  // All spans of a failure have its status, whereas a fact of entries names only the most frequent status.
  if (kind !== FactKind.FAILURE || alternatives.length === 0) alternatives.unshift("status=error");
  if (statement.includes(" record an error")) alternatives.push(...recordedErrorConditions);

  return anyOf(alternatives);
}

const anyOf = (conditions: string[]) => (conditions.length > 1 ? `(${conditions.join(" OR ")})` : conditions.join(""));

/** Returns the link to the logs, metric or traces of a fact, or else to its service. */
export function factLink(fact: Fact): FactLink | undefined {
  const { kind, source, entityIds, row } = fact;
  const { serviceId = "", spanName = "", spanNames = [], traceIds = [], metric = "" } = source ?? {};
  const { templateId = "", templateIds = [] } = source ?? {};

  const search = (field: string, mostFrequent: string, all: string[]) => {
    const values = all.length > 0 ? all : [mostFrequent];
    return `${serviceId && condition("service", serviceId)} ${anyOf(values.map((v) => condition(field, v)))}`.trim();
  };

  if (templateId) return { path: "/logs", query: { q: search("template", templateId, templateIds) } };
  if (metric) return { path: "/explore", query: { service: serviceId, filter: metric } };
  if (spanName) {
    const countsFailures = kind === FactKind.FAILURE || (kind === FactKind.ENTRY && row?.tone === Tone.FAILED);
    const q = search("operation", spanName, spanNames);

    return { path: "/traces", query: { q: countsFailures ? `${q} ${failureCondition(fact)}` : q } };
  }

  if (traceIds.length > 0) return { path: `/traces/${traceIds[0]}` };

  // An unchanged fact may list several entities.
  const isList = kind === FactKind.UNCHANGED && entityIds.length > 1 && !serviceId;
  const service = isList ? "" : serviceId || entityIds[0];
  return service ? { path: serviceHref(service) } : undefined;
}
