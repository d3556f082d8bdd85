import { Chart } from "../../components/chart";
import type { Chart as ChartData, Evidence, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { anomalyHref } from "../../model/anomaly";
import { impactChart } from "../../model/incident";
import { relatedSearches } from "../../model/promql";
import { chartFormat, toLine } from "../../model/series";
import { millis } from "../../model/time";
import { hrefDuring, incidentRange } from "./links";

/** The evidence for a cause, with links to the underlying data. It repeats no error message or chart. */
export function EvidenceList({ evidence, incident }: { evidence: Evidence[]; incident: Incident }) {
  const errors = [incident.causes[0]?.errorText, ...evidence.map((e) => e.errorText)];
  const shownChart = impactChart(incident)?.title;

  return (
    <ul class="evidence">
      {evidence.map((e, i) => (
        <li key={i}>
          <div class="incident-stack">
            <p>{e.statement}</p>
            {errors.indexOf(e.errorText) === i + 1 && <ErrorText text={e.errorText} />}
            {e.logTemplate?.template && !e.statement.includes(e.logTemplate.template) && (
              <code>{e.logTemplate.template}</code>
            )}
            <EvidenceLinks evidence={e} incident={incident} />
          </div>
          {e.chart && e.chart.title !== shownChart && (
            <EvidenceChart chart={e.chart} evidence={e} incident={incident} />
          )}
        </li>
      ))}
    </ul>
  );
}

function EvidenceLinks({
  evidence: { trace, logTemplate, series },
  incident,
}: {
  evidence: Pick<Evidence, "trace" | "logTemplate" | "series">;
  incident: Incident;
}) {
  if (!trace && !logTemplate?.template && !series) return null;

  return (
    <p class="links">
      {trace && <a href={`/traces/${trace.traceId}`}>Example trace {trace.traceId.slice(0, 8)}</a>}
      {logTemplate?.template && (
        <a href={hrefDuring(incident, "/logs", { q: `template=${logTemplate.templateId}` })}>Log records</a>
      )}
      {series && <a href={anomalyHref(series)}>Anomaly</a>}
    </p>
  );
}

/** Enough for the body, exception type and exception message of a log record. */
const visibleErrorLines = 3;

/** An error message from the telemetry. The rest of a long one, such as a stack trace, is collapsed. */
export function ErrorText({ text }: { text: string }) {
  const lines = text.trim().split("\n");
  const first = lines.slice(0, visibleErrorLines).join("\n");
  const rest = lines.slice(visibleErrorLines);
  if (!first) return null;
  if (rest.length === 0) return <samp class="error-sample">{first}</samp>;

  return (
    <details class="error-sample">
      <summary>{first}</summary>
      {rest.join("\n")}
    </details>
  );
}

function EvidenceChart({ chart, evidence, incident }: { chart: ChartData; evidence: Evidence; incident: Incident }) {
  const { title, points } = chart;

  return (
    <figure>
      <figcaption class="muted">{title}</figcaption>
      <Chart
        label={title}
        lines={[toLine(points)]}
        format={chartFormat(chart)}
        periods={[{ from: millis(incident.startTime), to: incidentRange(incident).to }]}
        scope={{ service: evidence.edge?.clientId || evidence.serviceId }}
        related={relatedSearches({
          service_id: evidence.edge?.clientId || evidence.serviceId,
          template_id: evidence.logTemplate?.templateId ?? "",
        })}
      />
    </figure>
  );
}
