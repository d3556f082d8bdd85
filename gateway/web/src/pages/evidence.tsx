import { anomaly } from "../api";
import { Chart } from "../components/chart";
import { Empty, QueryView } from "../components/states";
import type { Anomaly } from "../gen/triflow/anomaly/v1/anomaly_pb";
import type { Evidence, Incident } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { formatValue, sameSeries, seriesSubject, seriesTitle, toSamples } from "../model/series";
import { serviceHref, serviceLabel } from "../model/service";
import { millis, timestamp } from "../model/time";
import { useQuery } from "../query";
import { href } from "../router";

const paddingMillis = 5 * 60_000;

/** Evidence for a cause, strongest first, with links to the underlying data. */
export function EvidenceList({ evidence, incident }: { evidence: Evidence[]; incident: Incident }) {
  return (
    <ul class="evidence">
      {evidence.map((e, i) => (
        <li key={i}>
          <span>{e.statement}</span> <EvidenceDetail evidence={e} incident={incident} />
        </li>
      ))}
    </ul>
  );
}

function EvidenceDetail({ evidence, incident }: { evidence: Evidence; incident: Incident }) {
  const { fact } = evidence;
  switch (fact.case) {
    case "trace":
      return <a href={`/traces/${fact.value.traceId}`}>Example trace {fact.value.traceId.slice(0, 8)}</a>;
    case "logTemplate": {
      if (!fact.value.template) return null;
      const to = incident.endTime && new Date(millis(incident.endTime) + paddingMillis).toISOString();
      const from = new Date(millis(incident.startTime) - paddingMillis).toISOString();
      return (
        <>
          <code class="template">{fact.value.template}</code>{" "}
          <a href={href("/logs", { template: fact.value.templateId, from, to })}>Log records</a>
        </>
      );
    }
    case "edge":
      return (
        <a href={serviceHref(fact.value.clientId)}>
          {serviceLabel(fact.value.clientId)} → {serviceLabel(fact.value.serverId)}
        </a>
      );
    case "series":
      return <SeriesChart detected={fact.value} />;
    default:
      return null;
  }
}

/** Charts the series around an anomaly, highlighting the baseline and the anomalous period. */
export function SeriesChart({ detected }: { detected: Anomaly }) {
  const { series } = detected;
  const [from, last] = [millis(detected.startTime), millis(detected.endTime ?? detected.lastTime)];
  const result = useQuery(
    `series of ${detected.id}`,
    async (signal) => {
      const service = series?.labels.service ?? series?.labels.server ?? "";
      const found = await anomaly.querySeries(
        {
          name: series?.name,
          service,
          startTime: timestamp(from - paddingMillis),
          endTime: timestamp(last + paddingMillis),
        },
        { signal },
      );
      return found.series.find((s) => sameSeries(s.series, series)) ?? null;
    },
    { intervalMillis: detected.endTime ? undefined : 10_000 },
  );
  if (!series) return null;
  const title = `${seriesSubject(series, detected.entities)}: ${seriesTitle(series.name)}`;
  const summary = `${formatValue(series.name, detected.value)}, expected ${formatValue(series.name, detected.expected)}`;
  return (
    <figure class="series">
      <figcaption>
        <strong>{title}</strong> <span class="muted">{summary}</span>
      </figcaption>
      <QueryView query={result} rows={2}>
        {(points) =>
          points ? (
            <Chart
              name={series.name}
              samples={toSamples(points)}
              annotation={{ expected: detected.expected, scale: detected.scale, from, to: last }}
              label={`${title}. ${summary}`}
            />
          ) : (
            <Empty title="Data is no longer retained" />
          )
        }
      </QueryView>
    </figure>
  );
}
