// The searches and spans from which the investigation of an incident starts.

import type { Cohort, Incident } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Fact } from "../gen/triflow/diagnosis/v1/diff_pb";
import { FactGroupKind, type ViewStep } from "../gen/triflow/diagnosis/v1/view_pb";
import { attribute } from "./attributes";
import type { Scope } from "./difference";
import { anySpan, attributeCondition, condition } from "./search";
import { parseServiceId } from "./service";
import { durationMillis } from "./time";
import type { Trace } from "./trace";

/** Returns the ID of the cause that a user stated, or else of the first cause, or "". */
export function causeId({ feedback, causes }: Incident): string {
  return feedback?.serviceId ?? causes[0]?.serviceId ?? "";
}

/** Returns the ID of the service whose callers are harmed most, or "". */
export function entryId({ impact, causes, serviceIds }: Incident): string {
  return impact?.serviceId || (causes[0]?.propagationPath.at(-1) ?? serviceIds[0] ?? "");
}

/**
 * Returns the ID of the service whose spans and logs show the cause. A dependency such as "redis@cache"
 * sends none, so its nearest caller stands in.
 */
export function senderId(incident: Incident): string {
  const cause = causeId(incident);
  const path = incident.causes[0]?.propagationPath ?? [];
  const candidates = [cause, ...path.slice(path.indexOf(cause) + 1), entryId(incident)];

  const isSender = (id: string) => id !== "" && !parseServiceId(id).name.includes("@");
  return candidates.slice(incident.feedback?.withoutTelemetry ? 1 : 0).find(isSender) ?? "";
}

/** Returns the trace search for all requests of the worst operation. */
export function operationQuery(incident: Incident): string {
  const service = entryId(incident);
  const operation = incident.impact?.operation ?? "";
  const isNamed = operation !== "" && operation !== parseServiceId(service).name;

  // Behind a proxy, the operation is the name of a span of the backend.
  return [service && condition("service", service), isNamed && anySpan(["name", JSON.stringify(operation)])]
    .filter(Boolean)
    .join(" ");
}

/** Returns the scope of the worst operation. A route has no service, because the entry may be a proxy without that route. */
export function operationScope(incident: Incident): Scope {
  const service = entryId(incident);
  const { name, environment } = parseServiceId(service);
  const route = incident.impact?.operation;
  return route && route !== name ? { route, environment } : { service };
}

/** Returns the trace search for the harmed requests. */
export function harmedQuery(incident: Incident): string {
  const { impact } = incident;
  const requests = operationQuery(incident);

  if (impact?.harm === "failed") return `${requests} status=error`;

  // The request itself succeeded, so another span has the error.
  if (impact?.harm === "degraded") return `${requests} { status = error }`;

  if (impact?.harm === "slow" && impact.delay && impact.chart?.baseline !== undefined) {
    const halfway = 1000 * impact.chart.baseline + durationMillis(impact.delay) / 2;
    return `${requests} span.duration>=${+halfway.toPrecision(2)}ms`;
  }

  return requests;
}

/** Returns the trace search for a cohort. The search has no field for the variant of a flag, so the harm selects those. */
export function cohortQuery(incident: Incident, { key, value, values, serviceId }: Cohort): string {
  if (key.startsWith("feature_flag.")) return harmedQuery(incident);

  const conditions = (values.length > 0 ? values : [value]).map((v) => attributeCondition(key, v));
  return `${condition("service", serviceId)} ${conditions.length > 1 ? `(${conditions.join(" OR ")})` : conditions[0]}`;
}

/** Returns the log search for the cause. Errors are selected if its evidence has error logs. */
export function logQuery(incident: Incident): string {
  const service = senderId(incident);
  const logsErrors = incident.causes[0]?.evidence.some((e) => e.serviceId === service && e.symptom === "error_logs");

  return [service && condition("service", service), logsErrors && "severity>=error"].filter(Boolean).join(" ");
}

/** Which data exists for the searches of an incident. */
export interface Telemetry {
  hasTraces: boolean;
  hasLogs: boolean;
}

/** Returns a view of ViewStep, or the closest one that has data. */
export function availableView(view: string, { hasTraces, hasLogs }: Telemetry): string {
  const logs = hasLogs ? "logs" : "signals";

  switch (view) {
    case "traces":
      return hasTraces ? view : logs;
    case "comparison":
    case "flame_graph":
    case "map":
      return hasTraces ? view : "signals";
    case "logs":
      return logs;
    default:
      return view;
  }
}

/** Returns the first fact of the entity of a step that has the logs or the traces that the step needs. */
export function stepFact({ view }: Incident, step: ViewStep): Fact | undefined {
  const groups = view?.groups.filter((g) => g.kind === FactGroupKind.ORIGIN) ?? [];
  const facts = groups.flatMap((g) => g.facts).filter((fact) => fact.entityIds[0] === step.entityId);

  if (step.view === "logs") return facts.find(({ source }) => source?.templateId);
  if (step.view === "traces")
    return facts.find(({ source }) => source?.spanName && !source.templateId && !source.metric);
  return undefined;
}

/** Returns the ID of the example trace of the first cause, or "". */
export function exampleTraceId({ causes: [cause] }: Incident): string {
  const evidence = [...(cause?.whyChain.map((step) => step.evidence) ?? []), ...(cause?.evidence ?? [])];
  return evidence.find((e) => e?.trace)?.trace?.traceId ?? "";
}

/**
 * Returns the row of the span that shows the fault of a service, or -1. It is the deepest failed span,
 * preferably of that service. Without one, it is the span of the service with the most time outside its children.
 */
export function faultRow(trace: Trace, service: string): number {
  const rows = Array.from({ length: trace.size }, (_, row) => row);
  const isOwn = (row: number) => attribute(trace.sources[row]!.resource?.attributes ?? [], "service.name") === service;

  const failed = rows.filter((row) => trace.error[row]);
  if (failed.length > 0) {
    const candidates = failed.some(isOwn) ? failed.filter(isOwn) : failed;
    return candidates.reduce((a, b) => (trace.depth[b]! >= trace.depth[a]! ? b : a));
  }

  const selfTime = Float64Array.from(trace.duration);
  for (const row of rows) {
    const parent = trace.parent[row]!;
    if (parent >= 0) selfTime[parent]! -= trace.duration[row]!;
  }

  return rows.filter(isOwn).reduce((a, b) => (a < 0 || selfTime[b]! > selfTime[a]! ? b : a), -1);
}

/** Returns the stack trace of the span in a row or of its nearest ancestor in the same service, or "". */
export function stackTrace(trace: Trace, row: number): string {
  for (let r = row; r >= 0 && trace.service[r] === trace.service[row]; r = trace.parent[r]!) {
    const { span } = trace.sources[r]!;

    for (const { attributes } of [...span.events.toReversed(), span]) {
      const stack = attribute(attributes, "exception.stacktrace");
      if (stack) return stack;
    }
  }

  return "";
}
