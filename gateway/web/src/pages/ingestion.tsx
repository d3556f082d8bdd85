import type { ComponentChildren } from "preact";
import { ingestion } from "../api";
import { useCaller } from "../components/auth";
import { Page, RelativeTime, Stat, Tabs } from "../components/page";
import { PartialResultsWarning } from "../components/partial-results";
import { ErrorAlert } from "../components/states";
import type { SignalLedger } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { signalLabels } from "../model/labels";
import { formatCount } from "../model/number";
import { rejectedItems } from "../model/sender";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { href, useView } from "../router";
import { DataFlow } from "./dataflow";
import { Destinations } from "./destinations";
import { Faults } from "./faults";
import { Senders } from "./senders";

export { SenderPage } from "./sender";

const views: { id: string; label: string; show: () => ComponentChildren }[] = [
  { id: "senders", label: "Senders", show: () => <Senders /> },
  { id: "flow", label: "Data flow", show: () => <DataFlow /> },
  { id: "destinations", label: "Destinations", show: () => <Destinations /> },
  { id: "faults", label: "Faults", show: () => <Faults /> },
];

/** Ingestion status: senders, data flow, destinations and faults. */
export function IngestionPage() {
  const view = useView(views);
  const restricted = useCaller()?.clusterAccess === false;

  const tabs = views
    .filter(({ id }) => !restricted || id !== "destinations")
    .map(({ id, label }) => ({
      id,
      label,
      href: href("/ingestion", { view: id === "senders" ? "" : id }),
    }));

  return (
    <Page title="Ingestion" actions={<Tabs label="View" current={view.id} items={tabs} />}>
      <IngestionStats />
      {view.show()}
    </Page>
  );
}

/** Totals per signal and the latest fault. Renders placeholders while loading to avoid layout shift. */
function IngestionStats() {
  const ledger = useQuery("ingestion ledger", (signal) => ingestion.getLedger({}, { signal }), {
    intervalMillis: 5000,
  });

  const faults = useQuery("ingestion fault", (signal) => ingestion.listFaults({ pageSize: 1 }, { signal }), {
    intervalMillis: 5000,
  });

  const latest = faults.data?.faults[0];
  const placeholder = faults.data ? "none" : "–";

  return (
    <>
      {ledger.error && <ErrorAlert error={ledger.error} onRetry={ledger.reload} />}
      <PartialResultsWarning coverage={ledger.data?.coverage} />
      <dl class="stats">
        {[1, 2, 3].map((signal) => (
          <Accepted key={signal} signal={signal} ledger={ledger.data?.signals.find((s) => s.signal === signal)} />
        ))}
        <Stat label="Latest fault" note={latest ? `${latest.kind}, ${latest.subject}` : "\u00a0"}>
          {latest ? <RelativeTime ms={millis(latest.lastTime)} /> : placeholder}
        </Stat>
      </dl>
    </>
  );
}

function Accepted({ signal, ledger }: { signal: keyof typeof signalLabels; ledger: SignalLedger | undefined }) {
  const rejected = rejectedItems(ledger?.rejected ?? []);
  const discarded = Object.values(ledger?.outcomes?.discarded ?? {}).reduce((sum, n) => sum + n, 0n);

  return (
    <Stat
      label={`${signalLabels[signal]} accepted`}
      note={
        ledger ? (
          <>
            <span class={rejected > 0n ? "tone-bad" : undefined}>{formatCount(rejected)} rejected</span>,{" "}
            {formatCount(ledger.backlog)} queued{ledger.lost > 0n && `, ${formatCount(ledger.lost)} lost`}
            {discarded > 0n && `, ${formatCount(discarded)} not stored`}
          </>
        ) : (
          "\u00a0"
        )
      }
    >
      {ledger ? formatCount(ledger.accepted) : "–"}
    </Stat>
  );
}
