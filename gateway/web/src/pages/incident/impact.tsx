import { Chart } from "../../components/chart";
import type { Chart as ChartData, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { harmSummary, impactChart, impactLine, incidentMarkers, ownerLines } from "../../model/incident";
import { entryId, harmedQuery, logQuery, operationScope } from "../../model/investigation";
import { chartFormat } from "../../model/series";
import { formatTime, millis } from "../../model/time";
import { incidentRange } from "./links";
import { useTelemetry } from "./telemetry";

/** The harm of an incident as a sentence and a chart. */
export function Impact({ incident }: { incident: Incident }) {
  const chart = impactChart(incident);

  return (
    <>
      <p class="impact-summary">{harmSummary(incident)}</p>
      {chart && <ImpactChart chart={chart} incident={incident} />}
    </>
  );
}

function ImpactChart({ chart, incident }: { chart: ChartData; incident: Incident }) {
  const format = chartFormat(chart);
  const markers = incidentMarkers(incident);
  const period = { from: millis(incident.startTime), to: incidentRange(incident).to };
  const owners = ownerLines(chart);
  const isStacked = owners.length > 0;
  const { usualRange } = chart;
  const usualText = usualRange && `Usual range ${format(usualRange.low)} to ${format(usualRange.high)}`;
  const { hasTraces, hasLogs } = useTelemetry(incident);

  const related = {
    traces: hasTraces ? harmedQuery(incident) : undefined,
    logs: hasLogs ? logQuery(incident) : undefined,
  };

  return (
    <figure class="impact-chart">
      <figcaption class="impact-legend">
        <span class={isStacked ? undefined : "is-series"}>
          {chart.title}
          {isStacked && ", by owner:"}
        </span>
        {owners.map((line) => (
          <span key={line.label} class="is-owner" style={{ "--owner": `var(${line.color})` }}>
            {line.label}
          </span>
        ))}
        {!isStacked && chart.baseline !== undefined && (
          <span class="is-baseline">Baseline {format(chart.baseline)}</span>
        )}
        {usualText && <span class="is-usual">{usualText}</span>}
        <span class="is-period">{incident.id ? "Incident" : "Analyzed range"}</span>
        {markers.map((m) => (
          <span key={`${m.time} ${m.label}`} class="sr-only">
            {m.label} at {formatTime(m.time)}
          </span>
        ))}
      </figcaption>
      <Chart
        label={chart.title}
        lines={isStacked ? owners : [impactLine(chart, period.to)]}
        stacked={isStacked}
        format={format}
        periods={[period]}
        usualRange={usualRange}
        markers={markers}
        scope={hasTraces ? operationScope(incident) : { service: entryId(incident) }}
        related={related}
      />
    </figure>
  );
}
