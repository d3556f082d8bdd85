import { useState } from "preact/hooks";
import { Row } from "../../components/fact-row";
import { FactTable, RowGroup } from "../../components/facts";
import { Icon } from "../../components/icons";
import { Emphasized } from "../../components/incident-marks";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { FactRow } from "../../gen/triflow/diagnosis/v1/diff_pb";
import type { Frame } from "../../model/frame";
import { cohortQuery } from "../../model/investigation";
import { impactOf, markOf } from "../../model/view";
import { diffHref } from "../../range";
import { hrefDuring } from "./links";

/** Who is affected: the title, its figures, and the folded routes. */
export function Impact({ incident, frame, periodName }: { incident: Incident; frame: Frame; periodName: string }) {
  const [showsRoutes, setShowsRoutes] = useState(false);
  const { title, figure, tone, detail, figures, routes } = impactOf(incident);

  // The page of a diagnosis has a title of its own.
  const Heading = incident.id ? "h1" : "h2";

  return (
    <section class="impact" aria-label="Impact">
      <div>
        <Heading class="impact-title">
          <Emphasized text={title} part={figure} mark={markOf(tone)} />
        </Heading>
        {(detail || routes.length > 0) && (
          <p>
            {detail && `${detail}${routes.length > 0 ? "." : ""}`}{" "}
            {routes.length > 0 && (
              <button
                type="button"
                class="text-action"
                aria-expanded={showsRoutes}
                onClick={() => setShowsRoutes(!showsRoutes)}
              >
                {showsRoutes ? "Hide routes" : "Show routes"}
              </button>
            )}
          </p>
        )}
        <Cohort incident={incident} />
      </div>
      {figures.length > 0 && (
        <dl class="impact-figures">
          {figures.map((row) => (
            <Figure key={row.signal} row={row} />
          ))}
        </dl>
      )}
      {showsRoutes && (
        <FactTable periodName={periodName}>
          <RowGroup>
            {routes.map((row, i) => (
              <Row
                key={i}
                row={row}
                href={diffHref({ route: row.signal, environment: incident.environment }, frame.period)}
                frame={frame}
              />
            ))}
          </RowGroup>
        </FactTable>
      )}
    </section>
  );
}

function Figure({ row: { signal, before, now } }: { row: FactRow }) {
  return (
    <div>
      <dt>{signal}</dt>
      <dd>
        {before && (
          <>
            <span class="sr-only">before </span>
            {before} <Icon name="arrow" />
            <span class="sr-only">now </span>
          </>
        )}
        <b>{now}</b>
      </dd>
    </div>
  );
}

/** The requests to which the fault is confined. */
function Cohort({ incident }: { incident: Incident }) {
  const cohort = incident.causes[0]?.cohort;
  if (!incident.view?.cohort) return null;

  return (
    <p class="impact-cohort">
      {incident.view.cohort}{" "}
      {cohort && (
        <a class="text-action" href={hrefDuring(incident, "/traces", { q: cohortQuery(incident, cohort) })}>
          Their traces
        </a>
      )}
    </p>
  );
}
