import { ingestion } from "../api";
import { useCaller } from "../components/auth";
import { Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import type { ListTenantsResponse, Tenant } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { formatBytes, formatCount, formatShort } from "../model/number";
import { rejectionSummary } from "../model/sender";
import { useQuery } from "../query";

/** Limits, usage and rejections per tenant. */
export function Tenants() {
  const allTenants = useCaller()?.clusterAccess ?? false;

  const result = useQuery(`tenants ${allTenants}`, (signal) => ingestion.listTenants({ allTenants }, { signal }), {
    intervalMillis: 5000,
  });

  return (
    <Section title="Tenants" flush note="Sorted by volume; totals since startup">
      <QueryView query={result} rows={6}>
        {(data) =>
          data.tenants.length === 0 ? (
            <Empty title="No tenants" />
          ) : (
            <TenantTable rows={data.tenants} limitScope={limitScopeOf(data)} />
          )
        }
      </QueryView>
    </Section>
  );
}

function limitScopeOf({ coverage, globalLimits }: ListTenantsResponse): string {
  const hasMultipleInstances = coverage && coverage.instances > 1;
  if (!hasMultipleInstances) return "";
  return globalLimits ? "global" : "per instance";
}

/** limitScope is "global" or "per instance", and empty if there is only one ingestion instance. */
function TenantTable({ rows, limitScope }: { rows: Tenant[]; limitScope: string }) {
  return (
    <Table
      label="Tenants"
      rows={rows}
      id={(t) => t.name}
      columns={[
        { title: "Tenant", cell: (t) => <strong class="name">{t.name}</strong> },
        { title: "Memory in use", width: "250px", cell: (t) => <MemoryUsage tenant={t} /> },
        {
          title: "Requests/s",
          alignRight: true,
          width: "104px",
          hideSmall: true,
          cell: (t) => <Limit value={t.requestsPerSecond} format={formatShort} limitScope={limitScope} />,
        },
        {
          title: "Items/s",
          alignRight: true,
          width: "104px",
          hideSmall: true,
          cell: (t) => <Limit value={t.itemsPerSecond} format={formatShort} limitScope={limitScope} />,
        },
        {
          title: "Bytes/s",
          alignRight: true,
          width: "104px",
          hideSmall: true,
          cell: (t) => <Limit value={t.bytesPerSecond} format={formatBytes} limitScope={limitScope} />,
        },
        { title: "Accepted", alignRight: true, width: "110px", cell: (t) => formatCount(t.accepted) },
        {
          title: "Rejected",
          width: "200px",
          hideSmall: true,
          cell: (t) => (
            <span class={t.rejected.length ? "tone-bad strong" : "muted"}>{rejectionSummary(t.rejected)}</span>
          ),
        },
      ]}
    />
  );
}

function Limit({ value, format, limitScope }: { value: number; format: (v: number) => string; limitScope: string }) {
  if (value === 0) return <span class="muted">unlimited</span>;

  return (
    <>
      {format(value)}
      {limitScope && <span class="secondary">{limitScope}</span>}
    </>
  );
}

/** In-flight request memory relative to the tenant's fair share under contention. */
function MemoryUsage({ tenant: t }: { tenant: Tenant }) {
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
