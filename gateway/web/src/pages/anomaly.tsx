import { anomaly } from "../api";
import { Page, Section, Stat, TimeOfDay } from "../components/page";
import { QueryView } from "../components/states";
import { Table } from "../components/table";
import type { Anomaly, ChartPoint } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { entityLabel, formatChange, hasMeasurement, kindLabel, qualifier } from "../model/anomaly";
import { formatPercent } from "../model/number";
import { formatValue, seriesAttributes, seriesTitle } from "../model/series";
import { serviceHref } from "../model/service";
import { formatTimestamp, millis } from "../model/time";
import { useQuery } from "../query";
import { href } from "../router";
import { AnomalyDuration } from "./anomalies";
import { BandChart } from "./anomaly-chart";
import { Localization } from "./localization";

/** Shows an anomaly with its chart, contributing metrics, examples and localization. */
export function AnomalyPage({ id }: { id: string }) {
  const result = useQuery(`anomaly ${id}`, (signal) => anomaly.getAnomaly({ id }, { signal }), {
    intervalMillis: 10_000,
  });

  const a = result.data?.anomaly;

  return (
    <Page
      title={a?.series ? `${a.service}: ${seriesTitle(a.series.name)}` : "Anomaly"}
      breadcrumb={{ href: "/anomalies", label: "Anomalies" }}
    >
      <QueryView query={result} rows={8}>
        {(data) => data.anomaly && <Details detected={data.anomaly} points={data.points} />}
      </QueryView>
    </Page>
  );
}

function Details({ detected: a, points }: { detected: Anomaly; points: ChartPoint[] }) {
  const format = (v: number) => formatValue(a.series?.name ?? "", v, a.unit);

  return (
    <>
      <p>
        <a href={serviceHref(a.serviceId)}>{entityLabel(a)}</a>
        {qualifier(a) && ` · ${qualifier(a)}`}
      </p>
      <dl class="stats">
        <Stat label="Kind">{kindLabel(a)}</Stat>
        {hasMeasurement(a) && (
          <Stat label="Value" note={`expected ${format(a.expected)}`}>
            {format(a.value)}
          </Stat>
        )}
        <Stat label="Start" note={formatTimestamp(millis(a.startTime)).split(" ")[0]}>
          <TimeOfDay ms={millis(a.startTime)} />
        </Stat>
        <Stat label="Duration">
          <AnomalyDuration detected={a} />
        </Stat>
        <Stat label="Confidence" note={`score ${a.score.toFixed(1)}`}>
          {formatPercent(a.confidence)}
        </Stat>
      </dl>
      {points.length > 0 && (
        <Section title="Series" note="The band is the expected range, and the dashed line is the expected value.">
          <div class="chart-tall">
            <BandChart detected={a} points={points} />
          </div>
        </Section>
      )}
      {a.contributions.length > 0 && <Contributions detected={a} />}
      <Examples detected={a} />
      <Localization detected={a} />
    </>
  );
}

function Contributions({ detected }: { detected: Anomaly }) {
  return (
    <Section title="Contributing metrics" flush>
      <Table
        label="Contributing metrics"
        rows={detected.contributions}
        id={(c) => JSON.stringify(c.series)}
        columns={[
          {
            title: "Metric",
            cell: ({ series }) =>
              series && (
                <>
                  <strong>{seriesTitle(series.name)}</strong>{" "}
                  <span class="muted">{seriesAttributes(series, detected.entities).join(" · ")}</span>
                </>
              ),
          },
          { title: "Value", width: "30%", cell: formatChange },
          { title: "Share", width: "90px", alignRight: true, cell: (c) => formatPercent(c.share) },
        ]}
      />
    </Section>
  );
}

function Examples({ detected: a }: { detected: Anomaly }) {
  const paddingMillis = 5 * 60_000;
  const from = new Date(millis(a.startTime) - paddingMillis).toISOString();
  const to = new Date(millis(a.lastTime) + paddingMillis).toISOString();
  const template = a.series?.name.startsWith("log.template.") && a.series.labels.template_id;
  if (!template) return null;

  return (
    <Section title="Examples">
      {a.logTemplate?.example && <pre>{a.logTemplate.example}</pre>}
      <ul class="evidence">
        <li>
          <a href={href("/logs", { q: `template=${template}`, from, to })}>Logs with this template</a>
        </li>
      </ul>
    </Section>
  );
}
