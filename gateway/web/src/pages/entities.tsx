import { assembly } from "../api";
import { Page, RelativeTime, Section } from "../components/page";
import { Paged, usePages } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import { type Entity, EntityKind, RelationKind } from "../gen/triflow/assembly/v1/entity_pb";
import { last, refreshMillis } from "../model/range";
import { entityLabel } from "../model/service";
import { millis, timestamp } from "../model/time";
import { useTimeRange } from "../range";
import { setQuery, useRoute, withQuery } from "../router";

const kinds = Object.values(EntityKind).filter((k): k is EntityKind => typeof k === "number" && k > 0);
const kindName = (kind: EntityKind) => EntityKind[kind].toLowerCase();
const relationName = (kind: RelationKind) => RelationKind[kind].toLowerCase().replace("_", " ");

/** The services, infrastructure and dependencies seen in any signal. */
export function EntitiesPage() {
  const { query } = useRoute();
  const range = useTimeRange(last("24h"));
  const service = query.get("service") ?? "";
  const kind = kinds.find((k) => kindName(k) === query.get("kind")) ?? EntityKind.UNSPECIFIED;

  const pages = usePages(
    `entities ${kind} ${service}`,
    range,
    (page, signal) =>
      assembly
        .listEntities({ ...page, startTime: page.startTime ?? timestamp(0), kind, service }, { signal })
        .then((r) => ({ rows: r.entities, token: r.nextPageToken })),
    { intervalMillis: refreshMillis(range, 30_000) },
  );

  return (
    <Page title="Entities" actions={<TimeRangePicker range={range} />}>
      <div class="filters">
        <label class="field">
          <span>Service</span>
          <input value={service} onChange={(e) => setQuery({ service: e.currentTarget.value })} data-search />
        </label>
        <label class="field">
          <span>Kind</span>
          <select value={kind ? kindName(kind) : ""} onChange={(e) => setQuery({ kind: e.currentTarget.value })}>
            <option value="">All kinds</option>
            {kinds.map((k) => (
              <option key={k}>{kindName(k)}</option>
            ))}
          </select>
        </label>
      </div>
      <Section title="Entities" flush note="From spans, logs and metrics">
        <QueryView query={pages} rows={8}>
          {(data) =>
            data.first.rows.length === 0 ? (
              <Empty title="No matching entities in this time range" />
            ) : (
              <Paged {...data}>{(rows) => <Entities rows={rows} />}</Paged>
            )
          }
        </QueryView>
      </Section>
    </Page>
  );
}

function Entities({ rows }: { rows: Entity[] }) {
  return (
    <Table
      label="Entities"
      rows={rows}
      id={(e) => e.id}
      columns={[
        {
          title: "Name",
          cell: (e) => (
            <strong class="name" title={e.id}>
              {e.name}
            </strong>
          ),
        },
        { title: "Kind", width: "92px", cell: (e) => kindName(e.kind) },
        {
          title: "Services",
          cell: (e) =>
            e.serviceIds.map((id) => (
              <div key={id} class="name">
                <a href={withQuery({ service: id, kind: undefined })}>
                  <ServiceName id={id} />
                </a>
              </div>
            )),
        },
        {
          title: "Relations",
          width: "24%",
          hideSmall: true,
          cell: (e) =>
            e.relations.map((r) => (
              <div key={`${r.kind} ${r.entityId}`} class="name">
                <span class="muted">{relationName(r.kind)}</span>{" "}
                <span title={r.entityId}>{entityLabel(r.entityId)}</span>
              </div>
            )),
        },
        { title: "Signals", width: "176px", hideMedium: true, cell: (e) => e.signals.join(", ") },
        {
          title: "First seen",
          alignRight: true,
          width: "100px",
          hideSmall: true,
          cell: (e) => <RelativeTime ms={millis(e.firstSeenTime)} />,
        },
        {
          title: "Last seen",
          alignRight: true,
          width: "100px",
          cell: (e) => <RelativeTime ms={millis(e.lastSeenTime)} />,
        },
      ]}
    />
  );
}
