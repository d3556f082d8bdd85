import { TracePhase, type TraceSummary } from "../gen/triflow/assembly/v1/assembly_pb";
import { durationMillis, formatClock, formatDuration, millis } from "../model/time";
import { count, phaseWords, traceWords } from "../model/words";
import { Clock, Figure } from "./page";
import { Mark, Status } from "./status";
import { Table } from "./table";

/** A trace's completeness and lifecycle phase. */
export function Standing({ of: s }: { of: TraceSummary | undefined }) {
  const [tone, word] = traceWords[s?.state ?? 0];
  const [phase, what] = phaseWords[s?.phase ?? 0];
  const settled = s?.settleTime && formatClock(millis(s.settleTime));
  return (
    <>
      <Figure label="State" note={s?.incompleteReason}>
        <Status tone={tone}>{word}</Status>
      </Figure>
      <Figure
        label="Phase"
        note={[what, settled, s?.provisional && "provisional decision"].filter(Boolean).join(", ")}
      >
        {phase}
      </Figure>
    </>
  );
}

export function TraceTable({
  rows,
  href = (r) => `/traces/${r.traceId}`,
  ticks,
}: {
  rows: TraceSummary[];
  /** Overrides the default link to the trace page. */
  href?: (r: TraceSummary) => string;
  /** Adds checkboxes for selecting traces by ID. */
  ticks?: { ticked: readonly string[]; onTick: (id: string) => void };
}) {
  const longest = Math.max(...rows.map((r) => durationMillis(r.duration)), 1e-6);
  return (
    <Table
      label="Traces"
      rows={rows}
      id={(r) => r.traceId}
      href={href}
      columns={[
        {
          title: "Trace",
          cell: (r) => (
            <span class="trace-name">
              <strong>{r.rootService || "no root"}</strong> <span>{r.rootOperation}</span>
              {r.error && (
                <span class="trace-error">
                  <Mark tone="bad" /> {r.error}
                </span>
              )}
            </span>
          ),
        },
        {
          title: "Duration",
          width: "190px",
          cell: (r) => (
            <span class="length">
              <span class="num">{formatDuration(durationMillis(r.duration))}</span>
              <span class="length-bar" aria-hidden="true">
                <span style={{ width: `${Math.max(1, (durationMillis(r.duration) / longest) * 100)}%` }} />
              </span>
            </span>
          ),
        },
        { title: "Spans", right: true, width: "72px", cell: (r) => r.spanCount },
        {
          title: "Errors",
          right: true,
          width: "68px",
          cell: (r) => <span class={r.errorCount ? "tone-bad strong" : "dim"}>{r.errorCount}</span>,
        },
        {
          title: "Services",
          right: true,
          width: "76px",
          broad: true,
          cell: (r) => <span title={r.services.join(", ")}>{r.services.length}</span>,
        },
        {
          title: "State",
          width: "126px",
          broad: true,
          cell: (r) => {
            const [tone, word] = traceWords[r.state];
            const [phase, what] = phaseWords[r.phase];
            return (
              <span title={[r.incompleteReason, what].filter(Boolean).join("; ")}>
                <Status tone={tone}>{word}</Status>
                {r.phase === TracePhase.AMENDED && <span class="second">{phase.toLowerCase()}</span>}
              </span>
            );
          },
        },
        {
          title: "Policy",
          width: "150px",
          broad: true,
          cell: (r) => (
            <span
              class="clip dim"
              title={r.adjustedCount ? `represents ${count(Math.round(r.adjustedCount), "trace")}` : undefined}
            >
              {r.policy}
              {r.adjustedCount > 1 && ` ×${Math.round(r.adjustedCount)}`}
            </span>
          ),
        },
        { title: "Start", right: true, width: "86px", cell: (r) => <Clock ms={millis(r.startTime)} /> },
        ...(ticks
          ? [
              {
                title: "Compare",
                right: true,
                width: "80px",
                wide: true,
                cell: (r: TraceSummary) => (
                  <input
                    type="checkbox"
                    aria-label={`Compare trace ${r.traceId}`}
                    checked={ticks.ticked.includes(r.traceId)}
                    onChange={() => ticks.onTick(r.traceId)}
                  />
                ),
              },
            ]
          : []),
      ]}
    />
  );
}
