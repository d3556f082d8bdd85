import { TraceState, type TraceSummary } from "../gen/triflow/assembly/v1/assembly_pb";
import { traceLabels } from "../model/labels";
import { parseServiceId, serviceLabel } from "../model/service";
import { durationMillis, formatDuration, millis } from "../model/time";
import { DateTime, Stat } from "./page";
import { Status, StatusIcon } from "./status";
import { Table } from "./table";

/** A trace's completeness. */
export function TraceStateStat({ summary: s }: { summary: TraceSummary | undefined }) {
  const [tone, label] = traceLabels[s?.state ?? 0];
  const notes = [s?.incompleteReason, s?.provisional && "provisional sampling decision"];

  return (
    <Stat label="State" note={notes.filter(Boolean).join(", ")}>
      <Status tone={tone}>{label}</Status>
    </Stat>
  );
}

export function TraceTable({
  rows,
  href = (r) => `/traces/${r.traceId}`,
  selection,
}: {
  rows: TraceSummary[];
  /** Overrides the default link to the trace page. */
  href?: (r: TraceSummary) => string;
  /** Adds checkboxes for selecting traces by ID. */
  selection?: { selectedIds: readonly string[]; onToggle: (id: string) => void };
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
            <span class="name">
              <strong title={serviceLabel(r.rootServiceId)}>{parseServiceId(r.rootServiceId).name || "no root"}</strong>{" "}
              <span>{r.rootOperation}</span>
              {r.state !== TraceState.COMPLETE && (
                <span class="tag" title={r.incompleteReason}>
                  {traceLabels[r.state][1]}
                </span>
              )}
              {r.error && (
                <span class="trace-error name">
                  <StatusIcon tone="bad" /> {r.error}
                </span>
              )}
            </span>
          ),
        },
        {
          title: "Duration",
          width: "160px",
          cell: (r) => (
            <span class="duration">
              <span class="num">{formatDuration(durationMillis(r.duration))}</span>
              <span class={`duration-bar mark-${r.errorCount ? "failed" : "usual"}`} aria-hidden="true">
                <span style={{ width: `${Math.max(1, (durationMillis(r.duration) / longest) * 100)}%` }} />
              </span>
            </span>
          ),
        },
        { title: "Spans", alignRight: true, width: "60px", hideSmall: true, cell: (r) => r.spanCount },
        { title: "Start", alignRight: true, width: "136px", cell: (r) => <DateTime ms={millis(r.startTime)} /> },
        ...(selection
          ? [
              {
                title: "Compare",
                alignRight: true,
                width: "76px",
                hideSmall: true,
                cell: (r: TraceSummary) => (
                  <input
                    type="checkbox"
                    aria-label={`Compare trace ${r.traceId}`}
                    checked={selection.selectedIds.includes(r.traceId)}
                    onChange={() => selection.onToggle(r.traceId)}
                  />
                ),
              },
            ]
          : []),
      ]}
    />
  );
}
