import { Chart } from "../../components/chart";
import type { Chart as ChartData, Evidence, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { anomalyHref } from "../../model/anomaly";
import { millis } from "../../model/time";
import { hrefDuring, incidentRange } from "./links";

/** The evidence for a cause, with links to the underlying data. Each error message is shown once. */
export function EvidenceList({ evidence, incident }: { evidence: Evidence[]; incident: Incident }) {
  return (
    <ul class="evidence">
      {evidence.map((e, i) => (
        <li key={i} class="incident-stack">
          <p>{e.statement}</p>
          {evidence.findIndex((other) => other.errorText === e.errorText) === i && <ErrorText text={e.errorText} />}
          {e.logTemplate?.template && <code>{e.logTemplate.template}</code>}
          {e.chart && <EvidenceChart chart={e.chart} incident={incident} />}
          <EvidenceLinks evidence={e} incident={incident} />
        </li>
      ))}
    </ul>
  );
}

export function EvidenceLinks({
  evidence: { trace, logTemplate, series },
  incident,
}: {
  evidence: Evidence;
  incident: Incident;
}) {
  return (
    <p class="links">
      {trace && <a href={`/traces/${trace.traceId}`}>Example trace {trace.traceId.slice(0, 8)}</a>}
      {logTemplate?.template && (
        <a href={hrefDuring(incident, "/logs", { template: logTemplate.templateId })}>Log records</a>
      )}
      {series && <a href={anomalyHref(series)}>Anomaly</a>}
    </p>
  );
}

/** An error message from the telemetry. Lines after the first, such as a stack trace, are collapsed. */
export function ErrorText({ text }: { text: string }) {
  const [first, ...rest] = text.trim().split("\n");
  if (!first) return null;
  if (rest.length === 0) return <samp class="error-sample">{first}</samp>;
  return (
    <details class="error-sample">
      <summary>{first}</summary>
      {rest.join("\n")}
    </details>
  );
}

function EvidenceChart({ chart: { title, unit, points }, incident }: { chart: ChartData; incident: Incident }) {
  return (
    <figure>
      <figcaption class="muted">{title}</figcaption>
      <Chart
        name={title}
        unit={unit}
        label={title}
        samples={{
          times: Float64Array.from(points, (p) => millis(p.time)),
          values: Float64Array.from(points, (p) => p.value),
        }}
        annotation={{ band: [], from: millis(incident.startTime), to: incidentRange(incident).to }}
      />
    </figure>
  );
}
