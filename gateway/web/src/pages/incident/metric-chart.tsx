import { Chart } from "../../components/chart";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Frame } from "../../model/frame";
import { formatValue, seriesNameOf, toLine } from "../../model/series";
import { chartMarkers } from "../../model/view";

/** The series that shows the impact if no spans count the affected requests. */
export function MetricChart({ incident, frame }: { incident: Incident; frame: Frame }) {
  const chart = incident.impact?.chart;
  if (!chart?.points.length) return null;

  const values = chart.points.map((p) => p.value);
  const name = seriesNameOf(chart.title, chart.unit, values);

  return (
    <section class="metric-chart" aria-label={chart.title}>
      <div class="heading">
        <h2>{chart.title}</h2>
      </div>
      <Chart
        label={chart.title}
        lines={[toLine(chart.points)]}
        format={(value) => formatValue(name, value, chart.unit)}
        periods={[frame.period]}
        markers={chartMarkers(incident).map(({ time, title, text }) => ({ time, label: `${title} ${text}`.trim() }))}
        scope={{ environment: incident.environment }}
        related={{}}
      />
    </section>
  );
}
