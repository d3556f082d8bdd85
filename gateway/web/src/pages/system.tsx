import { assembly, config, ingestion } from "../api";
import { useCaller } from "../components/auth";
import { Page, Section, Stat } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import type { GetLedgerResponse } from "../gen/triflow/assembly/v1/assembly_pb";
import type { SignalLedger } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { signalLabels } from "../model/labels";
import { formatCount } from "../model/number";
import { useQuery } from "../query";
import { Disk } from "./system-disk";
import { Memory } from "./system-memory";

/** The span ledger, ingestion totals, disk space, memory and effective configuration. */
export function SystemPage() {
  const ledger = useQuery("ledger", (signal) => assembly.getLedger({}, { signal }), { intervalMillis: 5000 });
  const clusterAccess = useCaller()?.clusterAccess;

  return (
    <Page title="System">
      <Section title="Span ledger" note="received = kept + dropped + duplicates + pending">
        <QueryView query={ledger} rows={2}>
          {(data) => <Ledger ledger={data} />}
        </QueryView>
      </Section>
      <IngestionTotals />
      {clusterAccess && <Disk />}
      {clusterAccess && <Memory />}
      {clusterAccess && <Configuration />}
    </Page>
  );
}

function Configuration() {
  const settings = useQuery("settings", (signal) => config.getConfig({}, { signal }));

  return (
    <Section title="Configuration" flush note="Effective values; secrets are masked">
      <QueryView query={settings}>
        {(data) =>
          data.settings.length === 0 ? (
            <Empty title="No settings available" />
          ) : (
            <Table
              label="Configuration"
              rows={data.settings}
              id={(s) => s.name}
              columns={[
                { title: "Name", width: "28%", cell: (s) => <code>{s.name}</code> },
                {
                  title: "Value",
                  width: "22%",
                  cell: (s) => (
                    <>
                      <code>{s.value || "–"}</code>
                      {s.value !== s.default && <span class="tag">default {s.default || "empty"}</span>}
                    </>
                  ),
                },
                { title: "Description", hideSmall: true, cell: (s) => <span class="muted">{s.help}</span> },
              ]}
            />
          )
        }
      </QueryView>
    </Section>
  );
}

function Ledger({ ledger }: { ledger: GetLedgerResponse }) {
  const dropped = ledger.dropped.reduce((sum, d) => sum + d.spans, 0n);
  const balanced = ledger.received === ledger.kept + dropped + ledger.duplicates + ledger.pending;

  return (
    <>
      <dl class="stats">
        <Stat label="Received">{formatCount(ledger.received)}</Stat>
        <Stat label="Kept" note={`${formatCount(ledger.tracesKept)} traces`}>
          {formatCount(ledger.kept)}
        </Stat>
        <Stat
          label="Dropped"
          note={ledger.dropped.map((d) => `${formatCount(d.spans)} ${d.reason.replaceAll("_", " ")}`).join(", ")}
        >
          {formatCount(dropped)}
        </Stat>
        <Stat label="Duplicates">{formatCount(ledger.duplicates)}</Stat>
        <Stat label="Pending" note={`${formatCount(ledger.tracesOpen)} live traces`}>
          {formatCount(ledger.pending)}
        </Stat>
      </dl>
      <p class="balance">{balanced ? <Status tone="good">Balanced</Status> : <Status tone="bad">Unbalanced</Status>}</p>
    </>
  );
}

function IngestionTotals() {
  const totals = useQuery("ingestion totals", (signal) => ingestion.getLedger({}, { signal }), {
    intervalMillis: 5000,
  });

  return (
    <>
      <Section title="Ingestion" flush note="By signal; rejections since startup">
        <QueryView query={totals} rows={3}>
          {(data) => (
            <Table
              label="Ingestion"
              rows={data.signals}
              id={(s) => String(s.signal)}
              columns={[
                { title: "Signal", cell: (s) => <strong>{signalLabels[s.signal]}</strong> },
                { title: "Accepted", alignRight: true, width: "120px", cell: (s) => formatCount(s.accepted) },
                { title: "Processed", alignRight: true, width: "120px", cell: (s) => formatCount(s.done) },
                { title: "Backlog", alignRight: true, width: "100px", cell: (s) => formatCount(s.backlog) },
                {
                  title: "Requests",
                  alignRight: true,
                  width: "110px",
                  hideSmall: true,
                  cell: (s) => formatCount(s.requests),
                },
                {
                  title: "Rejected",
                  width: "280px",
                  cell: (s) => s.rejected.map((r) => `${formatCount(r.items)} ${r.reason}`).join(", ") || "none",
                },
              ]}
            />
          )}
        </QueryView>
      </Section>
      <Section title="Outcomes" flush note="Accepted items after delivery">
        <QueryView query={totals} rows={3}>
          {(data) => <Outcomes signals={data.signals} />}
        </QueryView>
      </Section>
    </>
  );
}

/** Lists each signal's stored items, and every other outcome that occurred. */
function Outcomes({ signals }: { signals: SignalLedger[] }) {
  const rows = signals.flatMap(({ signal, outcomes }) => {
    if (!outcomes) return [];
    if (outcomes.error) return [{ signal, outcome: "Unknown", reason: outcomes.error, count: "–" }];

    const byReason = (outcome: string, counts: Record<string, bigint>) =>
      Object.entries(counts)
        .filter(([, n]) => n > 0n)
        .sort(([a], [b]) => a.localeCompare(b))
        .map(([reason, n]) => ({ signal, outcome, reason: reason.replaceAll("_", " "), count: formatCount(n) }));

    return [
      { signal, outcome: "Stored", reason: "", count: formatCount(outcomes.stored) },
      ...byReason("Pending", { "": outcomes.pending }),
      ...byReason("Duplicate", { "": outcomes.duplicates }),
      ...byReason("Discarded", outcomes.discarded),
      ...byReason("Not analyzed", outcomes.unanalyzed),
      ...byReason("Discarded increments", outcomes.discardedIncrements),
      ...byReason("Derived points not analyzed", outcomes.unanalyzedDerivedPoints),
    ];
  });

  return (
    <Table
      label="Outcomes"
      rows={rows}
      id={(r) => `${r.signal} ${r.outcome} ${r.reason}`}
      columns={[
        { title: "Signal", width: "140px", cell: (r) => <strong>{signalLabels[r.signal]}</strong> },
        { title: "Outcome", cell: (r) => r.outcome },
        { title: "Reason", cell: (r) => r.reason },
        { title: "Count", alignRight: true, width: "100px", cell: (r) => r.count },
      ]}
    />
  );
}
