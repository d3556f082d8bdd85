import { Chart } from "../../components/chart";
import { Section } from "../../components/page";
import type { Chart as ChartData, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { impactChart, impactLine, incidentMarkers } from "../../model/incident";
import { relatedSearches } from "../../model/promql";
import { chartFormat } from "../../model/series";
import { formatTime, millis } from "../../model/time";
import { incidentRange } from "./links";

/** The harm of an incident as a sentence and a chart. */
export function Impact({ incident }: { incident: Incident }) {
  const chart = impactChart(incident);
  // The summary of lost telemetry is advice, which is shown as the next step.
  const summary = incident.telemetryLost ? "" : incident.impact?.summary;
  if (!chart && !summary) return null;

  return (
    <Section
      title={incident.impact ? "Impact" : "Main symptom"}
      note={summary && <span class="impact-summary">{summary}</span>}
    >
      {chart && <ImpactChart chart={chart} incident={incident} />}
    </Section>
  );
}

function ImpactChart({ chart, incident }: { chart: ChartData; incident: Incident }) {
  const format = chartFormat(chart);
  const markers = incidentMarkers(incident);
  const period = { from: millis(incident.startTime), to: incidentRange(incident).to };
  const service = incident.causes[0]?.propagationPath.at(-1) ?? incident.serviceIds[0] ?? "";

  return (
    <figure class="impact-chart">
      <figcaption class="impact-legend">
        <span class="is-series">{chart.title}</span>
        {chart.baseline !== undefined && <span class="is-baseline">Baseline {format(chart.baseline)}</span>}
        <span class="is-period">{incident.id ? "Incident" : "Analyzed range"}</span>
        {markers.map((m) => (
          <span key={`${m.time} ${m.label}`} class="sr-only">
            {m.label} at {formatTime(m.time)}
          </span>
        ))}
      </figcaption>
      <Chart
        label={chart.title}
        lines={[impactLine(chart, period.to)]}
        format={format}
        periods={[period]}
        markers={markers}
        related={relatedSearches({ service_id: service })}
      />
    </figure>
  );
}
