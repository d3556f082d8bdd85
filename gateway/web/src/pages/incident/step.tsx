import { factHref } from "../../components/fact-row";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { ViewStep } from "../../gen/triflow/diagnosis/v1/view_pb";
import { incidentPeriod } from "../../model/difference";
import { availableView, stepFact, type Telemetry } from "../../model/investigation";
import { serviceHref } from "../../model/service";
import { Command } from "./command";
import { hrefDuring, viewHref } from "./links";
import { useTelemetry } from "./telemetry";

/** The labels of the views of ViewStep. */
const viewLabels: Record<string, string> = {
  service: "Open the service",
  traces: "Open the traces",
  comparison: "Compare the traces",
  flame_graph: "Open the flame graph",
  logs: "Open the logs",
  signals: "See what is different",
  map: "Open the map",
};

/** A longer title needs more than two lines at the usual size. */
const longTitleCharacters = 60;

/** The next step, if there is one, with a link to the data that it needs. */
export function Step({
  incident,
  noPlanReason,
  onAcknowledge,
}: {
  incident: Incident;
  noPlanReason?: string;
  onAcknowledge?: () => void;
}) {
  const telemetry = useTelemetry(incident);
  const step = incident.view?.step;
  if (!step) return null;

  const { view, href } = stepLink(incident, step, telemetry);
  const title = incident.id && incident.endTime ? "If it returns" : "Next step";

  return (
    <section aria-label={title}>
      <div class="answer-label">
        <h2>{title}</h2>
      </div>
      <p class={step.title.length > longTitleCharacters ? "statement is-long" : "statement"}>{step.title}</p>
      {step.detail && <p class="answer-detail">{step.detail}</p>}
      {step.command && <Command line={step.command} />}
      {step.command && noPlanReason && <p class="answer-detail">No plan: {noPlanReason}.</p>}
      <div class="answer-buttons">
        <a class="button is-primary" href={href}>
          {viewLabels[view] ?? viewLabels.service}
        </a>
        {onAcknowledge && (
          <button type="button" class="button narrow-only" onClick={onAcknowledge}>
            Acknowledge
          </button>
        )}
      </div>
    </section>
  );
}

/** Returns the view that a step opens and its URL. The data of a fact of the step's entity is preferred. */
function stepLink(incident: Incident, step: ViewStep, telemetry: Telemetry): { view: string; href: string } {
  const fact = stepFact(incident, step);
  const href = fact && factHref(fact, incidentPeriod(incident));
  if (href) return { view: step.view, href };

  const view = availableView(step.view || "service", telemetry);
  const opensEntity = view === "service" && step.entityId && !incident.feedback?.withoutTelemetry;
  return { view, href: opensEntity ? hrefDuring(incident, serviceHref(step.entityId)) : viewHref(incident, view) };
}
