// The tables of the statistics of a service.

import { RelativeTime, Section } from "../../components/page";
import { ServiceName } from "../../components/service";
import { Empty } from "../../components/states";
import { Table } from "../../components/table";
import type {
  Edge,
  GetServiceResponse,
  Operation,
  Red,
  ServiceInstance,
  ServiceVersion,
} from "../../gen/triflow/assembly/v1/assembly_pb";
import { pluralize } from "../../model/labels";
import { formatPercent, formatRate, formatShort } from "../../model/number";
import { condition } from "../../model/search";
import { serviceHref } from "../../model/service";
import { durationMillis, formatDuration, millis } from "../../model/time";
import { href } from "../../router";
import { ownCondition, spanCondition } from "./conditions";

export function Operations({ data }: { data: GetServiceResponse }) {
  const own = spanCondition(data);

  return (
    <Section
      title="Operations"
      flush
      note={
        data.operations.some((o) => o.waitsByDesign) &&
        "Long-lived operations, such as streams and long polls, are excluded from service latency"
      }
      actions={
        <>
          <a href={href("/traces", { q: own })}>Traces</a>
          <a href={href("/logs", { q: ownCondition(data) })}>Logs</a>
        </>
      }
    >
      {data.operations.length === 0 ? (
        <Empty title="No operations in this time range" />
      ) : (
        <Table
          label="Operations"
          rows={data.operations}
          id={(o) => o.name}
          href={(o) => href("/traces", { q: `${own} ${condition("operation", o.name)}` })}
          columns={[
            {
              title: "Operation",
              cell: (o) => (
                <span class="name">
                  {o.name}
                  {o.waitsByDesign && <span class="tag">long-lived</span>}
                </span>
              ),
            },
            ...redColumns<Operation>((o) => o.red),
            {
              title: "Concurrency",
              alignRight: true,
              width: "104px",
              cell: (o) => formatShort(o.red?.meanConcurrency ?? Number.NaN),
            },
            {
              title: "Utilization",
              alignRight: true,
              width: "92px",
              cell: (o) => formatPercent(o.red?.utilisation ?? Number.NaN),
            },
          ]}
        />
      )}
    </Section>
  );
}

const lastRequestColumn = {
  title: "Last request",
  alignRight: true,
  width: "116px",
  hideSmall: true,
  cell: (row: ServiceInstance | ServiceVersion) => <RelativeTime ms={millis(row.lastSeenTime)} />,
};

const nameOrUnknown = (name: string) => <span class={name ? "name" : "muted"}>{name || "unknown"}</span>;

export function Versions({ versions, own }: { versions: ServiceVersion[]; own: string }) {
  if (!versions.some((v) => v.version)) return null;

  return (
    <Section title="Versions" flush>
      <Table
        label="Versions"
        rows={versions}
        id={(v) => v.version}
        href={(v) => href("/traces", { q: v.version ? `${own} ${condition("service.version", v.version)}` : own })}
        columns={[
          { title: "Version", cell: (v) => nameOrUnknown(v.version) },
          ...redColumns<ServiceVersion>((v) => v.red),
          lastRequestColumn,
        ]}
      />
    </Section>
  );
}

export function Instances({ instances }: { instances: ServiceInstance[] }) {
  if (!instances.some((i) => i.id)) {
    return (
      <Section title="Instances" flush>
        <Empty title="No instances in this time range">
          The resource attribute <code>service.instance.id</code> identifies an instance.
        </Empty>
      </Section>
    );
  }

  return (
    <Section title="Instances" flush>
      <Table
        label="Instances"
        rows={instances}
        id={(i) => `${i.id} ${i.version}`}
        columns={[
          { title: "Instance", cell: (i) => nameOrUnknown(i.id) },
          { title: "Version", hideSmall: true, cell: (i) => nameOrUnknown(i.version) },
          ...(instances.some((i) => i.red)
            ? [...redColumns<ServiceInstance>((i) => i.red), lastRequestColumn]
            : [{ ...lastRequestColumn, title: "Last seen" }]),
        ]}
      />
    </Section>
  );
}

export function Edges({
  title,
  edges,
  peer,
  emptyTitle,
}: {
  title: string;
  edges: Edge[];
  peer: (e: Edge) => string;
  emptyTitle: string;
}) {
  return (
    <Section title={title} flush>
      {edges.length === 0 ? (
        <Empty title={emptyTitle} />
      ) : (
        <Table
          label={title}
          rows={edges}
          id={peer}
          href={(e) => href(serviceHref(peer(e)))}
          columns={[
            {
              title: "Service",
              cell: (e) => (
                <span class="name">
                  <ServiceName id={peer(e)} />
                  {e.asynchronous && <span class="tag">async</span>}
                  {e.connectionErrors > 0n && (
                    <span class="tag">{pluralize(Number(e.connectionErrors), "connection error")}</span>
                  )}
                </span>
              ),
            },
            ...redColumns<Edge>((e) => e.red),
            {
              title: "Network and queueing p90",
              alignRight: true,
              width: "210px",
              hideSmall: true,
              cell: (e) => formatDuration(durationMillis(e.transit?.p90)),
            },
            {
              title: "Connection wait p90",
              alignRight: true,
              width: "170px",
              hideSmall: true,
              cell: (e) => formatDuration(durationMillis(e.connectionWait?.p90)),
            },
          ]}
        />
      )}
    </Section>
  );
}

function redColumns<T>(red: (row: T) => Red | undefined) {
  return [
    { title: "Rate", alignRight: true, width: "112px", cell: (r: T) => formatRate(red(r)?.rate ?? Number.NaN) },
    {
      title: "Errors",
      alignRight: true,
      width: "76px",
      cell: (r: T) => formatPercent(red(r)?.errorRatio ?? Number.NaN),
    },
    { title: "p50", alignRight: true, width: "80px", cell: (r: T) => formatDuration(durationMillis(red(r)?.p50)) },
    { title: "p90", alignRight: true, width: "80px", cell: (r: T) => formatDuration(durationMillis(red(r)?.p90)) },
    { title: "p99", alignRight: true, width: "80px", cell: (r: T) => formatDuration(durationMillis(red(r)?.p99)) },
  ];
}
