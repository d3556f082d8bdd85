import { assembly } from "../api";
import { Fold, RelativeTime } from "../components/page";
import { Paged, usePages } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import { type Entity, EntityKind } from "../gen/triflow/assembly/v1/entity_pb";
import { refreshMillis } from "../model/range";
import { entityLabel, serviceHref } from "../model/service";
import { millis, timestamp } from "../model/time";
import type { PageRange } from "../range";

const kinds: [EntityKind, string][] = [
  [EntityKind.HOST, "Hosts"],
  [EntityKind.POD, "Pods"],
];

/** The hosts and pods of one service or of all. Each list is loaded when it is opened. */
export function Infrastructure({ service = "", range }: { service?: string; range: PageRange }) {
  return (
    <div class="folds">
      {kinds.map(([kind, title]) => (
        <Fold key={kind} title={title}>
          <EntityList kind={kind} title={title} service={service} range={range} />
        </Fold>
      ))}
    </div>
  );
}

function EntityList({
  kind,
  title,
  service,
  range,
}: {
  kind: EntityKind;
  title: string;
  service: string;
  range: PageRange;
}) {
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
    <QueryView query={pages} rows={2}>
      {(data) =>
        data.first.rows.length === 0 ? (
          <Empty title={`No ${title.toLowerCase()} in this time range`} />
        ) : (
          <Paged {...data}>{(rows) => <EntityTable label={title} rows={rows} />}</Paged>
        )
      }
    </QueryView>
  );
}

function EntityTable({ label, rows }: { label: string; rows: Entity[] }) {
  return (
    <Table
      label={label}
      rows={rows}
      id={(e) => e.id}
      columns={[
        {
          title: "Name",
          cell: (e) => (
            <>
              <strong class="name">{e.name}</strong>
              <span class="secondary name">{e.relations.map((r) => entityLabel(r.entityId)).join(", ")}</span>
            </>
          ),
        },
        {
          title: "Services",
          cell: (e) => (
            <span class="links name">
              {e.serviceIds.map((id) => (
                <a key={id} href={serviceHref(id)}>
                  <ServiceName id={id} />
                </a>
              ))}
            </span>
          ),
        },
        { title: "Signals", width: "176px", hideSmall: true, cell: (e) => e.signals.join(", ") },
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
