// Describes the spans of a trace and its outcome.

import { Span_SpanKind } from "../gen/opentelemetry/proto/trace/v1/trace_pb";
import { SpanPlace } from "../gen/triflow/assembly/v1/assembly_pb";
import { attribute } from "./attributes";
import { pluralize, type Tone } from "./labels";
import { parseServiceId } from "./service";
import type { Trace } from "./trace";

/** Returns the name of the service of a row. It adds the namespace and environment only to tell services apart. */
export function serviceNameOf(trace: Trace, row: number): string {
  const label = trace.services[trace.service[row]!]!;
  const { name } = parseServiceId(trace.sources[row]!.note?.serviceId ?? "");
  const isAmbiguous = trace.services.some((other) => other !== label && `${other} (`.startsWith(`${name} (`));
  return name && !isAmbiguous ? name : label;
}

function firstAttribute(trace: Trace, row: number, ...keys: string[]): string {
  const { attributes } = trace.sources[row]!.span;
  return keys.map((key) => attribute(attributes, key)).find(Boolean) ?? "";
}

/** Returns the service, database, queue or address that a span calls, or "" if it is no call. */
export function peerOf(trace: Trace, row: number): string {
  const { kind } = trace.sources[row]!.span;
  const value = (...keys: string[]) => firstAttribute(trace, row, ...keys);
  const at = (system: string, place: string) => (place ? `${system}@${place}` : system);
  const address = value("server.address", "net.peer.name", "network.peer.address", "net.sock.peer.addr");

  const database = value("db.system.name", "db.system");
  if (database) return at(database, address);

  if (kind !== Span_SpanKind.CLIENT && kind !== Span_SpanKind.PRODUCER) return "";

  const broker = value("messaging.system");
  if (broker) return at(broker, value("messaging.destination.name", "messaging.destination"));

  for (let child = row + 1; child < row + trace.subtree[row]!; child += trace.subtree[child]!)
    if (trace.service[child] !== trace.service[row]) return serviceNameOf(trace, child);

  return value("peer.service", "client.name") || address || (URL.parse(value("url.full", "http.url"))?.host ?? "");
}

/** Returns the HTTP status code of a span, or 0. */
export function httpStatusOf(trace: Trace, row: number): number {
  return Number(firstAttribute(trace, row, "http.response.status_code", "http.status_code")) || 0;
}

export interface SpanError {
  /** The type and message of the last exception, or else the status message. */
  message: string;
  stackTrace: string;
}

/** Returns the error of a span that has failed or recorded an exception. */
export function errorOf(trace: Trace, row: number): SpanError | undefined {
  const { span } = trace.sources[row]!;
  const exception = span.events.findLast((e) => e.attributes.some((a) => a.key.startsWith("exception.")));
  if (!exception && !trace.error[row]) return undefined;

  const value = (key: string) => attribute(exception?.attributes ?? span.attributes, key) ?? "";
  const thrown = [value("exception.type"), value("exception.message")].filter(Boolean).join(": ");
  const status = httpStatusOf(trace, row);

  return {
    message: thrown || span.status?.message || (status ? `HTTP status ${status}` : "Error status without a message"),
    stackTrace: value("exception.stacktrace"),
  };
}

/** Says how the request of a trace ended. That is the status of its root, whatever errors other spans have. */
export function outcomeOf(trace: Trace, isLive: boolean): [Tone, string] {
  const errors = trace.error.reduce((sum, failed) => sum + failed, 0);
  const root = trace.sources.findIndex((s) => s.note?.place === SpanPlace.ROOT);

  if (root < 0 && errors > 0) return ["bad", pluralize(errors, "failed span")];
  if (root < 0) return isLive ? ["busy", "In progress"] : ["off", "Outcome unknown"];

  const status = httpStatusOf(trace, root);
  if (trace.error[root] || status >= 500) return ["bad", status >= 400 ? `Failed with status ${status}` : "Failed"];
  if (status >= 400) return ["warn", `Rejected with status ${status}`];
  return errors > 0 ? ["warn", `Succeeded with ${pluralize(errors, "failed span")}`] : ["good", "Succeeded"];
}

/** Reports whether a line of a stack trace has a frame such as "computeTax (/app/tax.js:88)". */
export function isLineOfFrame(line: string, frame: string): boolean {
  const [, file, number] = /([^(]+):(\d+)\)?$/.exec(frame) ?? [];
  const at = file === undefined ? -1 : line.indexOf(file);
  return at >= 0 && /\d+/.exec(line.slice(at + file!.length))?.[0] === number;
}
