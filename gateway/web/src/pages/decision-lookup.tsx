import { useState } from "preact/hooks";
import { assembly, isNotFound } from "../api";
import { RelativeTime, Section, Stat } from "../components/page";
import { Empty, QueryView, Search } from "../components/states";
import { Status } from "../components/status";
import { TraceStateStat } from "../components/traces";
import type { TraceSummary } from "../gen/triflow/assembly/v1/assembly_pb";
import type { Decision } from "../gen/triflow/sampling/v1/sampling_pb";
import { Completeness, Verdict } from "../gen/triflow/sampling/v1/sampling_pb";
import { completenessLabels } from "../model/labels";
import { formatCount, formatPercent, formatShort } from "../model/number";
import { thresholdProbability } from "../model/policy";
import { extractTraceId, verdictLabels } from "../model/sampling";
import { formatTimestamp, millis } from "../model/time";
import { useQuery } from "../query";
import { setQuery, useRoute } from "../router";
import { sampling } from "../sampling";

/** Looks up the sampling decision for a trace ID. */
export function DecisionLookup() {
  const requested = useRoute().query.get("trace") ?? "";
  const [text, setText] = useState(requested);
  const id = extractTraceId(requested);
  const decision = useQuery(id ? `decision ${id}` : "", (signal) => sampling.getDecision({ traceId: id }, { signal }));

  // The sampling service stores no spans, so the trace state comes from assembly.
  const trace = useQuery(id ? `trace summary ${id}` : "", (signal) =>
    assembly.getTrace({ traceId: id, summaryOnly: true }, { signal }),
  );

  const summary = trace.data?.summary;

  const find = (e: Event) => {
    e.preventDefault();
    setQuery({ trace: extractTraceId(text) ?? text.trim() });
    decision.reload();
    trace.reload();
  };

  return (
    <Section title="Sampling decision lookup">
      <form class="filters" onSubmit={find}>
        <Search
          label="Trace ID"
          placeholder="Trace ID, traceparent header or trace URL"
          value={text}
          onInput={setText}
        />
        <button type="submit" class="button">
          Look up
        </button>
      </form>
      {requested && !id && <Empty title="Invalid trace ID">A trace ID has 32 hexadecimal digits.</Empty>}
      {id &&
        (decision.error && isNotFound(decision.error) ? (
          <>
            <Empty title="No decision found">
              The trace is still being assembled, was never received, or its decision has expired.{" "}
              <a href={`/traces/${id}`}>View trace</a>
            </Empty>
            {summary && (
              <dl class="stats">
                <TraceStateStat summary={summary} />
              </dl>
            )}
          </>
        ) : (
          <QueryView query={decision} rows={2}>
            {(data) => data.decision && <DecisionDetail decision={data.decision} summary={summary} />}
          </QueryView>
        ))}
    </Section>
  );
}

function DecisionDetail({ decision: d, summary }: { decision: Decision; summary: TraceSummary | undefined }) {
  const [tone, label] = verdictLabels[d.verdict];
  const kept = d.verdict === Verdict.KEEP;

  return (
    <div class="decision">
      <p class="state-line">
        <Status tone={tone} soft>
          {label}
        </Status>
        <strong>{d.reason || "The trace is older than the decision retention period."}</strong>
        {kept && <a href={`/traces/${d.traceId}`}>View trace</a>}
      </p>
      {d.upgraded && (
        <p class="muted">Initially dropped, then kept because of a late error or a provisional decision.</p>
      )}
      <dl class="stats">
        {summary ? <TraceStateStat summary={summary} /> : <DecisionCompleteness completeness={d.completeness} />}
        {d.reason && (
          <>
            <Stat label="Policy" note={d.policy ? "\u00a0" : "no policy matched"}>
              {d.policy || "none"}
            </Stat>
            <Stat
              label="Threshold"
              note={d.threshold ? `${formatPercent(thresholdProbability(d.threshold))} sampling rate` : "\u00a0"}
            >
              {d.threshold || "–"}
            </Stat>
            <Stat label="Adjusted count" note={kept ? "traces represented" : "counted but not stored"}>
              {formatShort(d.adjustedCount)}
            </Stat>
            <Stat label="Epoch" note="policy set revision">
              {formatCount(d.epoch)}
            </Stat>
            <Stat label="Term" note="Raft leader term">
              {formatCount(d.term)}
            </Stat>
            <Stat label="Decided" note={formatTimestamp(millis(d.decideTime)).slice(0, 19)}>
              <RelativeTime ms={millis(d.decideTime)} />
            </Stat>
          </>
        )}
      </dl>
    </div>
  );
}

/** Completeness at decision time, for traces that are not stored. */
function DecisionCompleteness({ completeness }: { completeness: Completeness }) {
  if (completeness === Completeness.UNSPECIFIED) return null;
  const complete = completeness === Completeness.COMPLETE;

  return (
    <Stat label="State" note={`${completenessLabels[completeness]} at decision time`}>
      <Status tone={complete ? "good" : "warn"}>{complete ? "Complete" : "Incomplete"}</Status>
    </Stat>
  );
}
