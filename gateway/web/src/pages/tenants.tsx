import { ingestion } from "../api";
import type { Tenant } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { useLoad } from "../load";
import { formatBytes, formatCount, formatShort } from "../model/number";
import { refusedText } from "../model/sender";
import { Section } from "../parts/page";
import { Empty, Show } from "../parts/states";
import { Table } from "../parts/table";
import { href } from "../router";

/** Limits, usage and rejections per tenant. */
export function Tenants() {
  const loaded = useLoad("tenants", (signal) => ingestion.listTenants({}, { signal }), { every: 5000 });
  return (
    <Section title="Tenants" flush note="Sorted by volume; totals since startup">
      <Show of={loaded} rows={6}>
        {({ tenants, together, coverage }) =>
          tenants.length === 0 ? (
            <Empty title="No tenants" />
          ) : (
            <TenantTable
              rows={tenants}
              whose={coverage && coverage.collectors > 1 ? (together ? "global" : "per instance") : ""}
            />
          )
        }
      </Show>
    </Section>
  );
}

/** limitScope is "global" or "per instance", and empty if there is only one ingestion instance. */
function TenantTable({ rows, whose }: { rows: Tenant[]; whose: string }) {
  return (
    <Table
      label="Tenants"
      rows={rows}
      id={(t) => t.name}
      href={(t) => href("/ingestion", { tenant: t.name })}
      open={(t) => `Senders of ${t.name}`}
      columns={[
        { title: "Tenant", cell: (t) => <strong class="name">{t.name}</strong> },
        { title: "Memory in use", width: "250px", cell: (t) => <Use of={t} /> },
        {
          title: "Requests/s",
          right: true,
          width: "104px",
          wide: true,
          cell: (t) => <Limit of={t.requestsPerSecond} show={formatShort} whose={whose} />,
        },
        {
          title: "Items/s",
          right: true,
          width: "104px",
          wide: true,
          cell: (t) => <Limit of={t.itemsPerSecond} show={formatShort} whose={whose} />,
        },
        {
          title: "Bytes/s",
          right: true,
          width: "104px",
          wide: true,
          cell: (t) => <Limit of={t.bytesPerSecond} show={formatBytes} whose={whose} />,
        },
        { title: "Accepted", right: true, width: "110px", cell: (t) => formatCount(t.accepted) },
        {
          title: "Rejected",
          width: "200px",
          wide: true,
          cell: (t) => <span class={t.refused.length ? "tone-bad strong" : "dim"}>{refusedText(t.refused)}</span>,
        },
      ]}
    />
  );
}

function Limit({ of, show, whose }: { of: number; show: (v: number) => string; whose: string }) {
  if (of === 0) return <span class="dim">unlimited</span>;
  return (
    <>
      {show(of)}
      {whose && <span class="second">{whose}</span>}
    </>
  );
}

/** In-flight request memory relative to the tenant's fair share under contention. */
function Use({ of: t }: { of: Tenant }) {
  const share = t.inFlightShareBytes > 0n ? Number(t.inFlightBytes) / Number(t.inFlightShareBytes) : 0;
  return (
    <span class="confidence">
      <span class="confidence-bar" aria-hidden="true">
        <span style={{ width: `${Math.min(100, Math.round(share * 100))}%` }} />
      </span>
      <span class="num">
        {formatBytes(t.inFlightBytes)} of {formatBytes(t.inFlightShareBytes)}
      </span>
    </span>
  );
}
