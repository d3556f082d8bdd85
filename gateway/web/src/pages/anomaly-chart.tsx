import { Code, ConnectError } from "@connectrpc/connect";
import { anomaly } from "../api";
import { Chart } from "../components/chart";
import { Empty, QueryView } from "../components/states";
import type { Anomaly, ChartPoint } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { anomalyHref, formatChange } from "../model/anomaly";
import { labelScope } from "../model/difference";
import { relatedSearches } from "../model/promql";
import { formatValue, seriesSubject, seriesTitle, toLine } from "../model/series";
import { serviceLabel } from "../model/service";
import { millis } from "../model/time";
import { useQuery } from "../query";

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
      lines={[toLine(points)]}
      format={(value) => formatValue(name, value, detected.unit)}
      periods={[{ from: millis(detected.startTime), to: millis(detected.endTime ?? detected.lastTime) }]}
      scope={{ ...labelScope(detected.series?.labels ?? {}), service: detected.serviceId }}
      related={relatedSearches({
        service_id: name.startsWith("edge.") ? "" : detected.serviceId,
        ...detected.series?.labels,
        __name__: name.replaceAll(".", "_"),
      })}
      label={`${serviceLabel(detected.serviceId)}: ${seriesTitle(name)}: ${formatChange(detected)}`}
    />
  );
}
