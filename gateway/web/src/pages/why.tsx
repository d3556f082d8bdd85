import { useState } from "preact/hooks";
import { assembly, isNotFound } from "../api";
import type { TraceSummary } from "../gen/triflow/assembly/v1/assembly_pb";
import type { Decision } from "../gen/triflow/sampling/v1/sampling_pb";
import { Completeness, Verdict } from "../gen/triflow/sampling/v1/sampling_pb";
import { useLoad } from "../load";
import { formatCount, formatShare, formatShort } from "../model/number";
import { shareOf } from "../model/policy";
import { traceIdIn, verdictWords } from "../model/sampling";
import { formatMoment, millis } from "../model/time";
import { completenessWords } from "../model/words";
import { Ago, Figure, Section } from "../parts/page";
import { Empty, Search, Show } from "../parts/states";
import { Status } from "../parts/status";
import { Standing } from "../parts/traces";
import { setQuery, useAddress } from "../router";
import { sampling } from "../sampling";

/** Looks up the sampling decision for a trace ID. */
export function Why() {
  const asked = useAddress().query.get("trace") ?? "";
  const [text, setText] = useState(asked);
  const id = traceIdIn(asked);
  const decision = useLoad(id ? `decision ${id}` : "", (signal) => sampling.getDecision({ traceId: id }, { signal }));
  // The sampling service stores no spans, so the trace state comes from assembly.
  const trace = useLoad(id ? `trace summary ${id}` : "", (signal) =>
    assembly.getTrace({ traceId: id, summaryOnly: true }, { signal }),
  );
  const summary = trace.data?.summary;
  const find = (e: Event) => {
    e.preventDefault();
    setQuery({ trace: traceIdIn(text) ?? text.trim() });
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
      {asked && !id && <Empty title="Invalid trace ID">A trace ID has 32 hexadecimal digits.</Empty>}
      {id &&
        (decision.error && isNotFound(decision.error) ? (
          <>
            <Empty title="No decision found">
              The trace is still being assembled, was never received, or its decision has expired. <a href={`/traces/${id}`}>View trace</a>
            </Empty>
            {summary && (
              <dl class="figures">
                <Standing of={summary} />
              </dl>
            )}
          </>
        ) : (
          <Show of={decision} rows={2}>
            {(data) => data.decision && <Answer of={data.decision} summary={summary} />}
          </Show>
        ))}
    </Section>
  );
}

function Answer({ of: d, summary }: { of: Decision; summary: TraceSummary | undefined }) {
  const [tone, word] = verdictWords[d.verdict];
  const kept = d.verdict === Verdict.KEEP;
  return (
    <div class="why">
      <p class="state-line">
        <Status tone={tone} soft>
          {word}
        </Status>
        <strong>{d.reason || "The trace is older than the decision retention period."}</strong>
        {kept && <a href={`/traces/${d.traceId}`}>View trace</a>}
      </p>
      {d.upgraded && <p class="dim">Initially dropped, then kept because of a late error or a provisional decision.</p>}
      <dl class="figures">
        {summary ? <Standing of={summary} /> : <Judged completeness={d.completeness} />}
        {d.reason && (
          <>
            <Figure label="Policy" note={d.policy ? "\u00a0" : "no policy matched"}>
              {d.policy || "none"}
            </Figure>
            <Figure
              label="Threshold"
              note={d.threshold ? `${formatShare(shareOf(d.threshold))} sampling rate` : "\u00a0"}
            >
              {d.threshold || "–"}
            </Figure>
            <Figure label="Adjusted count" note={kept ? "traces represented" : "counted but not stored"}>
              {formatShort(d.adjustedCount)}
            </Figure>
            <Figure label="Epoch" note="policy set revision">
              {formatCount(d.epoch)}
            </Figure>
            <Figure label="Term" note="Raft leader term">
              {formatCount(d.term)}
            </Figure>
            <Figure label="Decided" note={formatMoment(millis(d.decideTime)).slice(0, 19)}>
              <Ago ms={millis(d.decideTime)} />
            </Figure>
          </>
        )}
      </dl>
    </div>
  );
}

/** Completeness at decision time, for traces that are not stored. */
function Judged({ completeness }: { completeness: Completeness }) {
  if (completeness === Completeness.UNSPECIFIED) return null;
  const complete = completeness === Completeness.COMPLETE;
  return (
    <Figure label="State" note={`${completenessWords[completeness]} at decision time`}>
      <Status tone={complete ? "good" : "warn"}>{complete ? "Complete" : "Incomplete"}</Status>
    </Figure>
  );
}
