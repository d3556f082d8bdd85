import { anomaly } from "../api";
import { Page, Section, Tabs, TimeOfDay } from "../components/page";
import { Paged } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Confidence, Status } from "../components/status";
import { Table } from "../components/table";
import type { Anomaly } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { directionLabel } from "../model/labels";
import { formatValue, seriesSubject, seriesTitle } from "../model/series";
import { formatDuration, millis } from "../model/time";
import { useQuery } from "../query";
import { setQuery, useRoute, withQuery } from "../router";
import { SeriesChart } from "./evidence";
import { FilterChip } from "./filters";

/** Lists series that deviate from their baselines. */
export function AnomaliesPage() {
  const { query } = useRoute();
  const [service, active, selectedId] = [query.get("service") ?? "", query.get("active") === "yes", query.get("show")];
  const fetchPage = (pageToken: string, signal?: AbortSignal) =>
    anomaly
      .listAnomalies({ service, active, pageSize: 100, pageToken }, { signal })
      .then((r) => ({ rows: r.anomalies, token: r.nextPageToken }));
  const first = useQuery(`anomalies ${service} ${active}`, (signal) => fetchPage("", signal), {
    refreshOn: ChangeKind.INCIDENT,
    intervalMillis: 10_000,
  });
  const tabs = [
    { id: "all", label: "All", href: withQuery({ active: undefined }) },
    { id: "active", label: "Ongoing", href: withQuery({ active: "yes" }) },
  ];
  const selected = first.data?.rows.find((a) => a.id === selectedId);
  return (
    <Page title="Anomalies" actions={<Tabs label="State" current={active ? "active" : "all"} items={tabs} />}>
      <form class="filters" onSubmit={(e) => e.preventDefault()}>
        <label class="field">
          Service
          <input value={service} onChange={(e) => setQuery({ service: e.currentTarget.value })} data-search />
        </label>
        {service && <FilterChip name="service" value={service} query="service" />}
      </form>
      {selected && (
        <Section title="Series" actions={<a href={withQuery({ show: undefined })}>Close</a>}>
          <SeriesChart detected={selected} />
        </Section>
      )}
      <Section title="Anomalies" flush note="Newest first">
        <QueryView query={first} rows={8}>
          {(data) =>
            data.rows.length === 0 ? (
              <Empty title="No anomalies">Detection starts once a series has enough history for a baseline.</Empty>
            ) : (
              <Paged first={data} next={fetchPage}>
                {(rows) => <AnomalyTable rows={rows} href={(a) => withQuery({ show: a.id })} />}
              </Paged>
            )
          }
        </QueryView>
      </Section>
    </Page>
  );
}

export function AnomalyTable({ rows, href }: { rows: Anomaly[]; href?: (a: Anomaly) => string }) {
  return (
    <Table
      label="Anomalies"
      rows={rows}
      id={(a) => a.id}
      href={href}
      columns={[
        {
          title: "Series",
          cell: (a) => (
            <>
              <strong>{a.series && seriesSubject(a.series, a.entities)}</strong>{" "}
              <span class="muted">{seriesTitle(a.series?.name ?? "")}</span>
            </>
          ),
        },
        {
          title: "Change",
          width: "270px",
          cell: (a) => {
            const value = (v: number) => formatValue(a.series?.name ?? "", v);
            return `${directionLabel(a.direction)} to ${value(a.value)} from ${value(a.expected)}`;
          },
        },
        { title: "Score", alignRight: true, width: "76px", hideSmall: true, cell: (a) => a.score.toFixed(1) },
        { title: "Confidence", width: "165px", hideMedium: true, cell: (a) => <Confidence value={a.confidence} /> },
        {
          title: "State",
          width: "130px",
          hideSmall: true,
          cell: (a) =>
            a.endTime ? (
              <span class="muted">{formatDuration(millis(a.endTime) - millis(a.startTime))}</span>
            ) : (
              <Status tone="warn">Ongoing</Status>
            ),
        },
        { title: "Start", alignRight: true, width: "92px", cell: (a) => <TimeOfDay ms={millis(a.startTime)} /> },
      ]}
    />
  );
}
