import { assembly, logs } from "../../api";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { attribute } from "../../model/attributes";
import { exampleTraceId, faultRow, senderId, stackTrace } from "../../model/investigation";
import { parseServiceId } from "../../model/service";
import { buildTrace } from "../../model/trace";
import { useQuery } from "../../query";
import { href } from "../../router";

/** Returns the link to the faulty span of an example trace, and its stack trace. The link remains if the trace cannot be read. */
export function useExample(incident: Incident): { href: string; stackTrace: string } | undefined {
  const traceId = exampleTraceId(incident);
  const service = parseServiceId(senderId(incident)).name;
  const example = useQuery(traceId && `example ${traceId} ${service}`, (signal) => read(traceId, service, signal));
  if (!traceId) return undefined;

  const { span = "", stack = "" } = example.data ?? {};
  return { href: href(`/traces/${traceId}`, { span }), stackTrace: stack };
}

/** Returns the key of the span that shows the fault of a service, and its stack trace from the span or the logs. */
async function read(traceId: string, service: string, signal: AbortSignal) {
  const { resourceSpans, spanNotes } = await assembly.getTrace({ traceId }, { signal });
  const trace = buildTrace(resourceSpans, spanNotes);
  const row = faultRow(trace, service);
  const span = trace.keys[row];
  if (!trace.error[row]) return { span };

  const stack = stackTrace(trace, row);
  if (stack) return { span, stack };

  const { matches } = await logs.getTraceLogs({ traceId }, { signal }).catch(() => ({ matches: [] }));

  const logged = matches
    .filter((m) => m.log?.traceId === traceId && m.log.service === service)
    .map((m) => attribute(m.log!.attributes, "exception.stacktrace"));

  return { span, stack: logged.find(Boolean) };
}
