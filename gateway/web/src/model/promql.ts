// Helpers for the metrics explorer. The server parses PromQL.

import { NodeKind } from "../gen/triflow/assembly/v1/assembly_pb";
import { condition, type Slot } from "./search";
import { formatServiceId, parseServiceId } from "./service";

/** The functions and keywords that completion offers. */
export const promqlFunctions = `rate( increase( irate( delta( deriv( sum( avg( min( max( count( topk( bottomk( quantile(
  histogram_quantile( histogram_count( histogram_avg( avg_over_time( max_over_time( min_over_time( sum_over_time(
  abs( absent( changes( clamp_min( label_replace( predict_linear( by( without( on( offset`.split(/\s+/);

/** The text to complete: a metric or function, a label name, or a value of the label field. */
export interface PromqlSlot extends Slot {
  kind: "metric" | "label" | "value";
  /** The metric whose labels apply, or "". */
  metric: string;
}

/** Returns the slot at the cursor, or undefined inside a range or another string. */
export function promqlSlotAt(text: string, cursor: number): PromqlSlot | undefined {
  const before = text.slice(0, cursor);
  const [, metric = "", matchers] = /([\w:]*)\{((?:[^{}"]|"(?:[^"\\]|\\.)*"?)*)$/.exec(before) ?? [];
  const unclosed = (before.replace(/\\./g, "").match(/"/g)?.length ?? 0) % 2 === 1;
  const value = matchers && (unclosed ? /(\w+)\s*[=!][=~]?\s*("[^"]*)$/ : /(\w+)\s*[=!][=~]?\s*()$/).exec(matchers);
  if (value) {
    const end = cursor + (unclosed ? (/^[^",}]*"/.exec(text.slice(cursor))?.[0].length ?? 0) : 0);

    return {
      kind: "value",
      metric,
      field: value[1],
      start: cursor - value[2]!.length,
      end,
      prefix: value[2]!.slice(1),
    };
  }

  if (unclosed || /\[[^\]]*$/.test(before)) return undefined;
  const prefix = /[\w:]*$/.exec(before)![0];
  const slot = { start: cursor - prefix.length, end: cursor + /^[\w:]*/.exec(text.slice(cursor))![0].length, prefix };
  if (matchers !== undefined && !/\}\s*[^{]*$/.test(matchers.replace(/"[^"]*"/g, "")))
    return /(^|,)\s*\w*$/.test(matchers) ? { ...slot, kind: "label", metric } : undefined;
  if (/\b(by|without|on|ignoring)\s*\([^)]*$/.test(before)) return { ...slot, kind: "label", metric: "" };

  const isNumber = /^\d/.test(prefix);
  const startsExpression = !before.trim() || /\($/.test(before);
  const hasNothingToComplete = !prefix && !startsExpression;
  return isNumber || hasNothingToComplete ? undefined : { ...slot, kind: "metric", metric: "" };
}

/** Replaces Grafana's interval variables. Padding preserves the positions of errors. */
export function expandIntervals(query: string, stepMillis: number, rangeMillis: number): string {
  const seconds = stepMillis / 1000;

  return query
    .replace(/\$__range\b/g, (name) => `${Math.ceil(rangeMillis / 1000)}s`.padEnd(name.length))
    .replace(/\$__(rate_)?interval\b/g, (name, rate) =>
      `${rate ? Math.max(4 * seconds, 120) : seconds}s`.padEnd(name.length),
    );
}

/** Returns a query that charts a metric of a Prometheus type. */
export function defaultQuery(name: string, type: string, matchers = ""): string {
  const rate = `rate(${name}${matchers}[$__rate_interval])`;
  if (name.endsWith("_bucket")) return `histogram_quantile(0.9, sum by (service_name, le) (${rate}))`;
  if (type === "histogram") return `histogram_quantile(0.9, sum by (service_name) (${rate}))`;
  return type === "counter" || /_(total|count|sum)$/.test(name) ? `sum by (service_name) (${rate})` : name + matchers;
}

/** Returns the UCUM unit of a query's result if the form of the query determines it, or "". */
export function unitOf(query: string): string {
  const bare = query.replace(/\{[^}]*\}|\[[^\]]*\]|\b(by|without)\s*\([^)]*\)|\s/g, "");

  const [, selected = ""] =
    /^(?:(?:avg|min|max|sum)(?:_over_time)?\(|(?:topk|bottomk)\(\d+,)*(\w+)\)*$/.exec(bare) ??
    /^histogram_quantile\([\d.]+,(?:sum\()?rate\((\w+?)(?:_bucket)?\)+$/.exec(bare) ??
    [];

  const units = { _seconds: "s", _milliseconds: "ms", _bytes: "By", _ratio: "1", _rate: "/s" };
  return Object.entries(units).find(([suffix]) => selected.endsWith(suffix))?.[1] ?? "";
}

/** Formats labels as Prometheus does. */
export function formatLabels({ __name__: name = "", ...labels }: Record<string, string>): string {
  const pairs = Object.entries(labels).map(([k, v]) => `${k}=${JSON.stringify(v)}`);
  return pairs.length > 0 || !name ? `${name}{${pairs.sort().join(", ")}}` : name;
}

/** Returns, for each series, the labels whose values differ between the series. */
export function distinctLabels(all: Record<string, string>[]): Record<string, string>[] {
  if (all.length < 2) return all;
  const differs = ([k, v]: [string, string]) => all.some((other) => other[k] !== v);
  const distinct = all.map((labels) => Object.fromEntries(Object.entries(labels).filter(differs)));
  // IDs repeat the names of services, so they are shown only if the names are ambiguous.
  const short = distinct.map(({ service_id, client_id, server_id, ...others }) => others);
  return new Set(short.map(formatLabels)).size === all.length ? short : distinct;
}

/** Returns the labels that have one equality matcher in a query, and no other matcher. */
export function matchedLabels(query: string): Record<string, string> {
  const found = [...query.matchAll(/(\w+)\s*(=~|!~|!=|=)\s*"([^"\\]*)"/g)];

  const isUnique = ([, label, , value]: RegExpMatchArray) => {
    const matchers = found.filter((m) => m[1] === label);
    return matchers.every(([, , op, other]) => op === "=" && other === value);
  };

  const unique = found.filter(isUnique);
  return Object.fromEntries(unique.map((m) => [m[1], m[3]]));
}

/** Returns the ID or name of the service that a series describes, or "". For a call, it is the client. */
export function serviceOf(labels: Record<string, string>): string {
  const job = labels.job === "triflow" ? "" : (labels.job?.replace(/^[^/]*\//, "") ?? "");

  const qualified = (name: string | undefined, prefix: string) =>
    name &&
    formatServiceId({
      name,
      namespace: labels[`${prefix}service_namespace`] ?? "",
      environment: labels[`${prefix}deployment_environment_name`] ?? "",
    });

  const ownService = labels.service_id || qualified(labels.service || labels.service_name, "");
  const clientService = labels.client_id || qualified(labels.client, "client_");
  return ownService || clientService || job;
}

/** The attributes of the metric labels that spans also have. */
const spanAttributes = [
  "http.route",
  "http.response.status_code",
  "http.status_code",
  "http.request.method",
  "rpc.method",
  "service.version",
];

/** Returns the searches for the traces and logs behind a series of a query. */
export function relatedSearches(labels: Record<string, string>, query = ""): { traces: string; logs: string } {
  const service = serviceOf(labels);

  const join = (...conditions: (string | false | undefined)[]) =>
    [service && condition("service", service), ...conditions].filter(Boolean).join(" ");

  const attribute = (key: string) => {
    const label = key.replaceAll(".", "_");
    const pattern = new RegExp(`\\b${label}\\s*=~\\s*("[^"]*")`).exec(query)?.[1];
    return labels[label] ? condition(key, labels[label]) : pattern && `${key}=~${pattern}`;
  };

  const failed =
    labels.status_code === "STATUS_CODE_ERROR" || /error_ratio\b|_failed_total\b/.test(`${labels.__name__} ${query}`);

  const selectsErrorLogs = failed || labels.severity === "error";

  return {
    traces: join(
      labels.span_name && condition("operation", labels.span_name),
      ...spanAttributes.map(attribute),
      failed && "status=error",
    ),
    logs: join(
      /^[0-9a-f]{16}$/.test(labels.template_id ?? "") && `template=${labels.template_id}`,
      selectsErrorLogs && "severity>=error",
    ),
  };
}

/** Returns the condition that selects the spans with which callers reach a dependency such as "redis@cache". */
export function dependencyCondition(name: string, kind: NodeKind): string {
  const [, system = "", location = ""] = /^([^@]*)@?(.*)$/.exec(name) ?? [];
  const anyOf = (keys: string[], value: string) => `(${keys.map((key) => condition(key, value)).join(" OR ")})`;
  if (kind === NodeKind.DATABASE) return anyOf(["db.system.name", "db.system"], system);
  if (kind !== NodeKind.QUEUE)
    return anyOf(["server.address", "peer.service", "net.peer.name"], name.replace(/:\d+$/, ""));

  return location
    ? anyOf(["messaging.destination.name", "messaging.destination.template"], location)
    : condition("messaging.system", system);
}

/** Returns a regular expression that matches the text literally. */
export function escapeRegex(text: string): string {
  return text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
}

/** Returns the Prometheus name of an OTLP metric, without the suffixes for its unit and type. */
export function prometheusName(name: string): string {
  return name.replace(/[^\w:]+/g, "_");
}

/** Returns the selector of a derived series whose label "service" or "server" identifies a service. */
export function serviceSelector(metric: string, label: string, id: string): string {
  const value = JSON.stringify(id);
  return `${metric}{${id === parseServiceId(id).name ? `${label}_id="", ${label}=${value}` : `${label}_id=${value}`}}`;
}

/**
 * Returns the label matchers, in braces, for the metrics that a service sends. A label may be absent, because the
 * namespace and the environment of an ID can come from other attributes.
 */
export function resourceMatchers(id: string): string {
  const { name, namespace, environment } = parseServiceId(id);
  const orAbsent = (value: string) => JSON.stringify(`${escapeRegex(value)}|`);

  const matchers = [`service_name=${JSON.stringify(name)}`];
  if (namespace) matchers.push(`service_namespace=~${orAbsent(namespace)}`);
  if (environment) matchers.push(`deployment_environment_name=~${orAbsent(environment)}`);
  return `{${matchers.join(", ")}}`;
}

/** Returns a query with one series per version of a service, which has a point for each step with requests. */
export function versionActivity(id: string, stepMillis: number): string {
  const { name, namespace, environment } = parseServiceId(id);
  const labels = { service_name: name, service_namespace: namespace, deployment_environment_name: environment };
  const matchers = Object.entries(labels).map(([label, value]) => `${label}=${JSON.stringify(value)}`);
  // A range excludes its start, and increase needs the sample there.
  const requests = `triflow_instance_requests_total{${matchers.join(", ")}, service_version!=""}[${stepMillis + 5000}ms]`;
  return `sum by (service_version) (increase(${requests})) > 0`;
}

/** Returns a query with one series per service that handled requests with several versions in a period. */
export function servicesWithSeveralVersions(periodMillis: number): string {
  const service = "service_name, service_namespace, deployment_environment_name";
  const requests = `triflow_instance_requests_total{service_version!=""}[${Math.round(periodMillis)}ms]`;
  return `count by (${service}) (sum by (${service}, service_version) (increase(${requests})) > 0) > 1`;
}
