import type { ComponentChildren } from "preact";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { incidentPeriod } from "../../model/difference";
import { frameOf } from "../../model/frame";
import { viewOf } from "../../model/view";
import { Cause } from "./cause";
import { RequestChart } from "./chart";
import { Facts } from "./facts";
import { Impact } from "./impact";
import { MetricChart } from "./metric-chart";
import { Path } from "./path";
import "./incident.css";
import "./answer.css";
import "./path.css";

/**
 * The view of an incident or of a diagnosis: impact, cause, next step, chart, path and facts. question is beside the
 * certainty, next is beside the cause, and children follow both.
 */
export function Report({
  incident,
  question,
  next,
  children,
}: {
  incident: Incident;
  question?: ComponentChildren;
  next: ComponentChildren;
  children?: ComponentChildren;
}) {
  const frame = frameOf(viewOf(incident), incidentPeriod(incident));
  const periodName = incident.endTime ? "During" : "Now";

  return (
    <>
      <Impact incident={incident} frame={frame} periodName={periodName} />
      <div class="answer">
        <Cause incident={incident} frame={frame} question={question} />
        <div class="answer-next">{next}</div>
      </div>
      <div class="incident-notes incident-stack">{children}</div>
      <div class="incident-story">
        {incident.view?.chart ? (
          <RequestChart incident={incident} frame={frame} periodName={periodName} />
        ) : (
          <MetricChart incident={incident} frame={frame} />
        )}
        <Path incident={incident} />
      </div>
      <Facts incident={incident} frame={frame} periodName={periodName} />
    </>
  );
}
