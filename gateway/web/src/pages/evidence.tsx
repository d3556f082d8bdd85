import { Code, ConnectError } from "@connectrpc/connect";
import { anomaly } from "../api";
import { Chart } from "../components/chart";
import { Empty, QueryView } from "../components/states";
import type { Anomaly, ChartPoint } from "../gen/triflow/anomaly/v1/anomaly_pb";
import type { Evidence, Incident } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { anomalyHref, formatChange } from "../model/anomaly";
import { seriesSubject, seriesTitle } from "../model/series";
import { serviceHref, serviceLabel } from "../model/service";
import { millis } from "../model/time";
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

/** Loads and charts the points of an anomaly, which may have been deleted before its incident. */
export function SeriesChart({ detected }: { detected: Anomaly }) {
  const { id, series } = detected;
  const result = useQuery(
    `chart of ${id}`,
    (signal) =>
      anomaly.getAnomaly({ id }, { signal }).then(
        (r) => r.points,
        (error) => {
          if (ConnectError.from(error).code === Code.NotFound) return [];
          throw error;
        },
      ),
    { intervalMillis: detected.endTime ? undefined : 10_000 },
  );
  if (!series) return null;
  return (
    <figure class="series">
      <figcaption>
        <a href={anomalyHref(detected)}>
          <strong>
            {seriesSubject(series, detected.entities)}: {seriesTitle(series.name)}
          </strong>
        </a>{" "}
        <span class="muted">{formatChange(detected)}</span>
      </figcaption>
      <QueryView query={result} rows={2}>
        {(points) =>
          points.length > 0 ? (
            <BandChart detected={detected} points={points} />
          ) : (
            <Empty title="No chart is available" />
          )
        }
      </QueryView>
    </figure>
  );
}

/** Charts the points of an anomaly with the expected range and the anomalous period. */
export function BandChart({ detected, points }: { detected: Anomaly; points: ChartPoint[] }) {
  const name = detected.series?.name ?? "";
  return (
    <Chart
      name={name}
      unit={detected.unit}
      samples={{
        times: Float64Array.from(points, (p) => millis(p.time)),
        values: Float64Array.from(points, (p) => p.value),
      }}
      annotation={{
        band: points.flatMap((p) => (p.band ? [{ ...p.band, time: millis(p.time) }] : [])),
        from: millis(detected.startTime),
        to: millis(detected.endTime ?? detected.lastTime),
      }}
      label={`${serviceLabel(detected.serviceId)}: ${seriesTitle(name)}: ${formatChange(detected)}`}
    />
  );
}
