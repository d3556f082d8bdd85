import { memory } from "../api";
import { Section, Stat } from "../components/page";
import { QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import type { ProcessMemory } from "../gen/triflow/gateway/v1/memory_pb";
import { useQuery } from "../query";

const holderLabels: Record<string, [name: string, description: string]> = {
  active_series: ["Active series", "Labels, index and recent samples of stored metrics"],
  detectors: ["Detectors", "Baselines of anomaly detection"],
  dropped_traces: ["Dropped traces", "A sample for diagnosis of the traces that sampling dropped"],
  journal_index: ["Journal index", "Matches late and repeated spans in span metrics"],
  log_fingerprints: ["Log fingerprints", "Detects repeated log records"],
  log_stores: ["Log stores", "Indexes and write buffers of stored logs"],
  pending_spans: ["Pending spans", "Spans that wait for a sampling decision"],
  queries: ["Queries", "Memory that queries of metrics, traces and logs have reserved"],
  requests: ["Requests", "OTLP requests that are not yet in the WAL"],
  sampling_decisions: ["Sampling decisions", "Decisions that late spans follow"],
  storage_cache: ["Storage cache", "Blocks and write buffers of the trace and metric stores"],
  trace_index: ["Trace index", "IDs and search terms of stored traces"],
  wal_cache: ["WAL cache", "The newest records of the ingestion WALs"],
};

// Memory limits are set in binary units.
function formatMiB(bytes: bigint): string {
  const mib = Number(bytes) / 2 ** 20;
  return `${mib.toLocaleString("en-US", { maximumFractionDigits: mib < 10 ? 1 : 0 })} MiB`;
}

/** The limit, the heap and its holders for each process. */
export function Memory() {
  const list = useQuery("memory", (signal) => memory.listProcesses({}, { signal }), { intervalMillis: 5000 });

  return (
    <Section title="Memory" flush note="Sizes are estimates; shares follow the memory limit">
      <QueryView query={list} rows={4}>
        {(data) => (
          <>
            {data.processes.map((p) => (
              <Process key={`${p.service} ${p.address}`} process={p} />
            ))}
          </>
        )}
      </QueryView>
    </Section>
  );
}

function Process({ process }: { process: ProcessMemory }) {
  const name = process.service === "all" ? "triflow all" : process.service;

  return (
    <div class="system-process">
      <dl class="stats">
        <Stat label="Process" note={process.address}>
          {name}
        </Stat>
        {!process.error && (
          <>
            <Stat label="Live heap">{formatMiB(process.liveBytes)}</Stat>
            <Stat label="Go runtime" note="Includes garbage">
              {formatMiB(process.runtimeBytes)}
            </Stat>
            <Stat label="Limit">{process.limitBytes > 0n ? formatMiB(process.limitBytes) : "Unknown"}</Stat>
          </>
        )}
      </dl>
      {process.error && (
        <p>
          <Status tone="bad">Unreachable</Status> {process.error}
        </p>
      )}
      {process.limitTooSmall && (
        <p role="status">
          <Status tone={process.paused ? "bad" : "warn"}>Limit too small</Status>{" "}
          {process.paused
            ? "Processing is paused, and telemetry waits in the ingestion WAL."
            : "The live heap was near the limit in the last five minutes, which slows processing."}{" "}
          Incidents may be found later. Restart with a higher <code>--memory-limit</code> or container limit, or send
          fewer series.
        </p>
      )}
      {process.holders.length > 0 && <Holders process={process} label={`Memory of ${name} ${process.address}`} />}
    </div>
  );
}

function Holders({ process, label }: { process: ProcessMemory; label: string }) {
  const rows = process.holders.map(({ name, usedBytes, shareBytes }) => {
    const [title, description] = holderLabels[name] ?? [name, ""];
    return { title, description, usedBytes, shareBytes };
  });

  rows.sort((a, b) => Number(b.usedBytes - a.usedBytes));

  // The holders are measured later than the live heap, so their sum can exceed it.
  const rest = rows.reduce((bytes, row) => bytes - row.usedBytes, process.liveBytes);
  rows.push({
    title: "Other",
    description: "The rest of the live heap",
    usedBytes: rest > 0n ? rest : 0n,
    shareBytes: 0n,
  });

  return (
    <Table
      label={label}
      rows={rows}
      id={(r) => r.title}
      columns={[
        { title: "Holder", width: "180px", cell: (r) => <strong>{r.title}</strong> },
        { title: "Contents", hideSmall: true, cell: (r) => <span class="muted">{r.description}</span> },
        { title: "Used", alignRight: true, width: "100px", cell: (r) => formatMiB(r.usedBytes) },
        {
          title: "Share",
          alignRight: true,
          width: "100px",
          cell: (r) => (r.shareBytes > 0n ? formatMiB(r.shareBytes) : "–"),
        },
      ]}
    />
  );
}
