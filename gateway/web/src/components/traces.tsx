import type { TraceSummary } from "../gen/triflow/assembly/v1/assembly_pb";
import { traceLabels } from "../model/labels";
import { serviceLabel } from "../model/service";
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
            <span class="trace-name">
              <strong>{serviceLabel(r.rootServiceId) || "no root"}</strong> <span>{r.rootOperation}</span>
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
          width: "190px",
          cell: (r) => (
            <span class="duration">
              <span class="num">{formatDuration(durationMillis(r.duration))}</span>
              <span class="duration-bar" aria-hidden="true">
                <span style={{ width: `${Math.max(1, (durationMillis(r.duration) / longest) * 100)}%` }} />
              </span>
            </span>
          ),
        },
        { title: "Spans", alignRight: true, width: "72px", hideSmall: true, cell: (r) => r.spanCount },
        {
          title: "Errors",
          alignRight: true,
          width: "68px",
          hideSmall: true,
          cell: (r) => <span class={r.errorCount ? "tone-bad strong" : "muted"}>{r.errorCount}</span>,
        },
        {
          title: "Services",
          alignRight: true,
          width: "76px",
          hideMedium: true,
          cell: (r) => <span title={r.serviceIds.map(serviceLabel).join(", ")}>{r.serviceIds.length}</span>,
        },
        {
          title: "State",
          width: "136px",
          hideMedium: true,
          cell: (r) => {
            const [tone, label] = traceLabels[r.state];

            return (
              <span title={r.incompleteReason}>
                <Status tone={tone}>{label}</Status>
              </span>
            );
          },
        },
        { title: "Start", alignRight: true, width: "136px", cell: (r) => <DateTime ms={millis(r.startTime)} /> },
        ...(selection
          ? [
              {
                title: "Compare",
                alignRight: true,
                width: "80px",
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
