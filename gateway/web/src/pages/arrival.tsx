import type { ComponentChildren } from "preact";
import { ingestion } from "../api";
import type { SignalLedger } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { useLoad } from "../load";
import { formatCount } from "../model/number";
import { refusedItems } from "../model/sender";
import { millis } from "../model/time";
import { signalWords } from "../model/words";
import { Ago, Figure, Page, Tabs } from "../parts/page";
import { Silent } from "../parts/silent";
import { Fault } from "../parts/states";
import { href, useView } from "../router";
import { DataFlow } from "./dataflow";
import { Destinations } from "./destinations";
import { Faults } from "./faults";
import { Senders } from "./senders";
import { Tenants } from "./tenants";

export { SenderPage } from "./sender";

const views: { id: string; label: string; show: () => ComponentChildren }[] = [
  { id: "senders", label: "Senders", show: () => <Senders /> },
  { id: "flow", label: "Data flow", show: () => <DataFlow /> },
  { id: "destinations", label: "Destinations", show: () => <Destinations /> },
  { id: "tenants", label: "Tenants", show: () => <Tenants /> },
  { id: "faults", label: "Faults", show: () => <Faults /> },
];

/** Ingestion status: senders, data flow, destinations, tenants and faults. */
export function ArrivalPage() {
  const view = useView(views);
  const tabs = views.map(({ id, label }) => ({
    id,
    label,
    href: href("/ingestion", { view: id === "senders" ? "" : id }),
  }));
  return (
    <Page title="Ingestion" actions={<Tabs label="View" current={view.id} items={tabs} />}>
      <Figures />
      {view.show()}
    </Page>
  );
}

/** Totals per signal and the latest fault. Renders placeholders while loading to avoid layout shift. */
function Figures() {
  const ledger = useLoad("ingestion ledger", (signal) => ingestion.getLedger({}, { signal }), { every: 5000 });
  const faults = useLoad("ingestion fault", (signal) => ingestion.listFaults({ pageSize: 1 }, { signal }), {
    every: 5000,
  });
  const latest = faults.data?.faults[0];
  return (
    <>
      {ledger.error && <Fault problem={ledger.error} onRetry={ledger.reload} />}
      <Silent of={ledger.data?.coverage} />
      <dl class="figures">
        {[1, 2, 3].map((signal) => (
          <Accepted key={signal} signal={signal} of={ledger.data?.signals.find((s) => s.signal === signal)} />
        ))}
        <Figure label="Latest fault" note={latest ? `${latest.kind}, ${latest.subject}` : "\u00a0"}>
          {latest ? <Ago ms={millis(latest.lastTime)} /> : faults.data ? "none" : "–"}
        </Figure>
      </dl>
    </>
  );
}

function Accepted({ signal, of }: { signal: keyof typeof signalWords; of: SignalLedger | undefined }) {
  const refused = refusedItems(of?.refused ?? []);
  return (
    <Figure
      label={`${signalWords[signal]} accepted`}
      note={
        of ? (
          <>
            <span class={refused > 0n ? "tone-bad" : undefined}>{formatCount(refused)} rejected</span>,{" "}
            {formatCount(of.backlog)} queued{of.lost > 0n && `, ${formatCount(of.lost)} lost`}
          </>
        ) : (
          "\u00a0"
        )
      }
    >
      {of ? formatCount(of.accepted) : "–"}
    </Figure>
  );
}
