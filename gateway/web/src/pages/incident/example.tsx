import { assembly, logs } from "../../api";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { attribute } from "../../model/attributes";
import { exampleTraceId, faultRow, senderId, stackTrace } from "../../model/investigation";
import { parseServiceId } from "../../model/service";
import { buildTrace } from "../../model/trace";
import { useQuery } from "../../query";
import { href } from "../../router";

/** The stack trace of the example request, and a link to its span. The link remains if the trace cannot be read. */
export function Example({ incident }: { incident: Incident }) {
  const traceId = exampleTraceId(incident);
  const service = parseServiceId(senderId(incident)).name;
  const example = useQuery(traceId && `example ${traceId} ${service}`, (signal) => read(traceId, service, signal));
  if (!traceId) return null;

  const { span = "", stack = "" } = example.data ?? {};
  const isShown = incident.causes[0]?.errorText.includes(stack.trim());

  return (
    <>
      {!isShown && (
        <details class="stack-trace" open>
          <summary>Stack trace</summary>
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
          <pre tabIndex={0}>{stack.trim()}</pre>
        </details>
      )}
      <p class="links">
        <a href={href(`/traces/${traceId}`, { span })}>Example trace {traceId.slice(0, 8)}</a>
      </p>
    </>
  );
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
