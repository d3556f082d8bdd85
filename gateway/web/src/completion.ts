// Completion of searches and PromQL from the data in a time range.

import { assembly, getJson, logs } from "./api";
import type { Completer, Suggestion } from "./components/query-bar";
import { NodeKind, StatisticsView } from "./gen/triflow/assembly/v1/assembly_pb";
import { promqlFunctions, promqlSlotAt } from "./model/promql";
import { closedBounds, searchTimes, statisticsTimes, type TimeRange } from "./model/range";
import { attributeName, builtinFields, inTraceql, quote, rankMatches, type Signal, slotAt } from "./model/search";

const cacheMillis = 60_000;
const cache = new Map<string, Promise<string[]>>();

/** Loads a list at most once a minute, and removes its duplicates and empty values. */
function cached(key: unknown[], load: () => Promise<string[]>): Promise<string[]> {
  const name = JSON.stringify(key);
  if (!cache.has(name)) {
    cache.set(
      name,
      load().then((all) => [...new Set(all)].filter(Boolean)),
    );
    setTimeout(() => cache.delete(name), cacheMillis);
  }

  return cache.get(name)!;
}

/** Returns the start and end parameters of the Tempo and Prometheus APIs. */
function unixTimes(range: TimeRange): Record<string, string> {
  const { from, to } = closedBounds(range, Date.now());
  return { start: `${Math.floor(from / 1000)}`, end: `${Math.ceil(to / 1000)}` };
}

async function traceKeys(range: TimeRange): Promise<string[]> {
  return (await getJson<{ tagNames: string[] }>("/tempo/api/search/tags", unixTimes(range))).tagNames;
}

const traceqlNames: Record<string, string> = {
  service: "span:service",
  duration: "traceDuration",
  "span.duration": "duration",
  trace_id: "trace:id",
  operation: "name",
  message: "statusMessage",
  event: "event:name",
  "root.service": "rootServiceName",
  "root.operation": "rootName",
};

const unquote = (field: string) => field.replace(/^"|"$/g, "");

/** Returns the names of the services with spans in a range. */
function serviceNames(range: TimeRange): Promise<string[]> {
  return cached(["services", range.from, range.to], async () => {
    const { services } = await assembly.listServices({
      ...statisticsTimes(range, Date.now()),
      view: StatisticsView.NAMES,
    });

    return services.filter((s) => s.kind === NodeKind.SERVICE).map((s) => s.name);
  });
}

async function traceValues(range: TimeRange, field: string, service: string): Promise<string[]> {
  if (field === "service") return serviceNames(range);
  const name = traceqlNames[field] ?? (/^(span|resource|event)?\./.test(field) ? field : `.${field}`);

  const found = await getJson<{ tagValues: { value: string }[] }>(
    `/tempo/api/v2/search/tag/${encodeURIComponent(name)}/values`,
    { ...unixTimes(range), q: service && `{span:service=${JSON.stringify(service)}}` },
  );

  return found.tagValues.map((v) => v.value);
}

/** Limits the requests for resource attributes, which search results do not include. */
const maxSampledServices = 10;

async function logKeys(range: TimeRange): Promise<string[]> {
  const page = (await logs.searchLogs({ ...searchTimes(range, Date.now()), pageSize: 500 })).logs;
  const examples = [...new Map(page.map((r) => [r.serviceId, r.id])).values()].slice(0, maxSampledServices);
  const records = await Promise.all(examples.map((id) => logs.getLog({ id })));

  const attributes = [
    ...page.flatMap((r) => r.attributes),
    ...records.flatMap((r) => r.log?.resource?.attributes ?? []),
  ];

  return attributes.map((a) => a.key).sort();
}

async function logValues(range: TimeRange, field: string, service: string): Promise<string[]> {
  const key = unquote(field).replace(/^(resource)?\./, "");
  const groupBy = ["service", "event"].includes(field) ? [field] : [`record.${key}`, `resource.${key}`];
  const { groups } = await logs.aggregateLogs({ logs: { ...searchTimes(range, Date.now()), service }, groupBy });
  return groups.flatMap((g) => g.values);
}

/** Returns the attribute keys of the newest traces or log records in a range. */
export function recentKeys(signal: Signal, range: TimeRange): Promise<string[]> {
  return cached([signal, range.from, range.to], () => (signal === "traces" ? traceKeys : logKeys)(range));
}

/** Completes the fields and values of a search. */
export function searchCompleter(signal: Signal, range: TimeRange): Completer {
  return async (text, cursor, show) => {
    const slot = slotAt(text, cursor);
    if (!slot) return;
    const offer = (all: Suggestion[]) => show({ ...slot, suggestions: rankMatches(all, (s) => s.label, slot.prefix) });
    const traceql = signal === "traces" && inTraceql(text, cursor);
    const aliases: Record<string, string> = traceql ? traceqlNames : {};
    if (slot.field === undefined) {
      const scope = /^(span|resource|event)?\./.exec(slot.prefix)?.[0] ?? (traceql ? "." : "");
      const suggest = (label: string, op = "=") => ({ label, text: label + op });

      const fields = builtinFields[signal].map((f) => ({
        ...f,
        ...suggest(aliases[f.name] || f.name, f.op),
      }));

      offer(fields);
      const keys = await recentKeys(signal, range);
      return offer([...fields, ...keys.map((key) => suggest(scope ? scope + key : attributeName(key)))]);
    }

    const field = Object.keys(aliases).find((name) => aliases[name] === slot.field) || slot.field;
    const keywords = builtinFields[signal].find((f) => f.name === field)?.values;
    const service = field === "service" ? "" : (/(?:^|\s)service=([\w.-]+)(?:\s|$)/.exec(text)?.[1] ?? "");

    const values =
      keywords ??
      (await cached([signal, range.from, range.to, field, service], () =>
        (signal === "traces" ? traceValues : logValues)(range, field, service),
      ));

    const isTyped = (value: string) => keywords || /^(-?\d+|true|false)$/.test(value);
    const literal = (value: string) => (traceql && !isTyped(value) ? JSON.stringify(value) : quote(value));
    offer(values.map((value) => ({ label: value, text: `${literal(value)} ` })));
  };
}

/** Returns a list of label names or values from the Prometheus API. */
export function prometheusList(path: string, range: TimeRange, metric = ""): Promise<string[]> {
  return cached([path, range.from, range.to, metric], async () => {
    const parameters = { ...unixTimes(range), "match[]": metric, limit: "10000" };
    return (await getJson<{ data: string[] }>(`/prometheus/api/v1/${path}`, parameters)).data;
  });
}

/** Completes the metrics, functions, label names and label values of PromQL. */
export function promqlCompleter(range: TimeRange): Completer {
  return async (text, cursor, show) => {
    const slot = promqlSlotAt(text, cursor);
    if (!slot) return;
    const path = { metric: "label/__name__/values", label: "labels", value: `label/${slot.field}/values` }[slot.kind];
    const found = (await prometheusList(path, range, slot.metric)).filter((name) => name !== "__name__");
    const names = slot.kind === "metric" && slot.prefix ? [...promqlFunctions, ...found] : found;
    const all = names.map((name) => ({ label: name, text: slot.kind === "value" ? JSON.stringify(name) : name }));
    show({ ...slot, suggestions: rankMatches(all, (s) => s.label, slot.prefix) });
  };
}
