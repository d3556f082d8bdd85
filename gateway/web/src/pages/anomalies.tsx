import { anomaly } from "../api";
import { ServiceFilter, UnknownService } from "../components/entity-picker";
import { LabelText } from "../components/label-text";
import { DateTime, Page, Section } from "../components/page";
import { Paged, usePages } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import type { Anomaly } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import {
  anomalyHref,
  entityLabel,
  formatChange,
  groupByEntity,
  hasMeasurement,
  kindLabel,
  qualifier,
} from "../model/anomaly";
import { allTime } from "../model/range";
import { seriesTitle } from "../model/series";
import { serviceLabel } from "../model/service";
import { formatDuration, millis } from "../model/time";
import { useTimeRange } from "../range";
import { setQuery, useRoute } from "../router";
import { SeriesChart } from "./anomaly-chart";

/** The number of entities with a chart, each of which takes a request. */
const chartedEntities = 8;

/** Lists anomalies by entity. */
export function AnomaliesPage() {
  const { query } = useRoute();
  const [service, active] = [query.get("service") ?? "", query.get("active") === "yes"];
  const range = useTimeRange(allTime);

  const pages = usePages(
    `anomalies ${service} ${active}`,
    range,
    (page, signal) =>
      anomaly
        .listAnomalies({ ...page, service, active, pageSize: 100 }, { signal })
        .then((r) => ({ rows: r.anomalies, token: r.nextPageToken })),
    { refreshOn: ChangeKind.ANOMALY, intervalMillis: 10_000 },
  );

  return (
    <Page title="Anomalies" actions={<TimeRangePicker range={range} />}>
      <form class="filters" onSubmit={(e) => e.preventDefault()}>
        <ServiceFilter value={service} />
        <label class="field">
          State
          <select value={active ? "yes" : ""} onChange={(e) => setQuery({ active: e.currentTarget.value })}>
            <option value="">All</option>
            <option value="yes">Ongoing</option>
          </select>
        </label>
      </form>
      <UnknownService name={service} />
      <QueryView query={pages} rows={8}>
        {(data) =>
          data.first.rows.length === 0 ? (
            <Empty
              title={`No ${active ? "ongoing " : ""}anomalies${service && ` of ${serviceLabel(service)}`}${range.selected ? " in this time range" : ""}`}
            >
              {!service && !active && "Detection starts once a series has enough history for a baseline."}
            </Empty>
          ) : (
            <Paged {...data}>
              {(all) =>
                groupByEntity(all).map(([entity, rows], i) => (
                  <Section key={entity} title={entity} flush>
                    {i < chartedEntities && <EntityChart rows={rows} />}
                    <AnomalyTable rows={rows} entity={entity} />
                  </Section>
                ))
              }
            </Paged>
          )
        }
      </QueryView>
    </Page>
  );
}

/** Charts the anomaly with the highest score, preferring ongoing ones. */
function EntityChart({ rows }: { rows: Anomaly[] }) {
  const [top] = rows
    .filter((a) => hasMeasurement(a) && !a.series?.name.startsWith("log.template."))
    .sort((a, b) => Number(!b.endTime) - Number(!a.endTime) || b.score - a.score);

  return top ? (
    <div class="entity-chart">
      <SeriesChart detected={top} />
    </div>
  ) : null;
}

/** Lists anomalies. Each row names its entity, unless all belong to the given one. */
export function AnomalyTable({ rows, entity }: { rows: Anomaly[]; entity?: string }) {
  return (
    <Table
      label={entity ? `Anomalies of ${entity}` : "Anomalies"}
      rows={rows}
      id={(a) => a.id}
      href={anomalyHref}
      columns={[
        {
          title: "Series",
          cell: (a) => (
            <span class="name">
              <strong>
                {!entity && `${entityLabel(a)}: `}
                {seriesTitle(a.series?.name ?? "")}
              </strong>{" "}
              <span class="muted" title={qualifier(a)}>
                <LabelText text={qualifier(a)} />
              </span>
            </span>
          ),
        },
        { title: "Kind", width: "150px", hideSmall: true, cell: (a) => kindLabel(a) },
        { title: "Value", width: "22%", cell: (a) => (hasMeasurement(a) ? formatChange(a) : "–") },
        { title: "Score", alignRight: true, width: "76px", hideMedium: true, cell: (a) => a.score.toFixed(1) },
        { title: "Duration", width: "115px", hideSmall: true, cell: (a) => <AnomalyDuration detected={a} /> },
        { title: "Start", alignRight: true, width: "136px", cell: (a) => <DateTime ms={millis(a.startTime)} /> },
      ]}
    />
  );
}

export function AnomalyDuration({ detected: { startTime, endTime } }: { detected: Anomaly }) {
  return endTime ? formatDuration(millis(endTime) - millis(startTime)) : <Status tone="warn">Ongoing</Status>;
}
