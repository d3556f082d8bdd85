import type { ComponentChildren } from "preact";
import { StatusIcon } from "../../components/status";
import { type Cause, type Hotspot, type Incident, WitnessKind } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { causeHeading, causeLabel, causeScope, causeSummary, otherErrors, rankChanges } from "../../model/incident";
import { cohortQuery } from "../../model/investigation";
import { pluralize } from "../../model/labels";
import { Candidates, ChangeLine } from "./changes";
import { ErrorText } from "./evidence";
import { Example } from "./example";
import { Impact } from "./impact";
import { hrefDuring, viewHref } from "./links";
import { AffectedServices, PropagationPath } from "./propagation";

/** The five answers of a diagnosis, in order. Each says so if it is unknown. */
export function Answers({ incident }: { incident: Incident }) {
  const [cause] = incident.causes;

  return (
    <div class="answers">
      <Answer question="Who is harmed?">
        <Impact incident={incident} />
      </Answer>
      <Answer question="Where?" note={causeHeading(incident)}>
        {cause ? <Where cause={cause} incident={incident} /> : <NoCause incident={incident} />}
        <AffectedServices incident={incident} />
      </Answer>
      <Answer question="How?">{cause ? <How cause={cause} incident={incident} /> : <Unknown />}</Answer>
      <Answer question="Which requests?">
        {incident.impact?.otherOperations && <p>{incident.impact.otherOperations}</p>}
        {cause ? <Which cause={cause} incident={incident} /> : <Unknown />}
      </Answer>
      <Answer question="What changed?">
        <Changed incident={incident} />
        <Candidates incident={incident} />
      </Answer>
    </div>
  );
}

function Answer({ question, note, children }: { question: string; note?: string; children: ComponentChildren }) {
  return (
    <section class="answer" aria-label={question}>
      <div>
        <h2>{question}</h2>
        {note && <p class="section-note">{note}</p>}
      </div>
      <div class="incident-stack">{children}</div>
    </section>
  );
}

function Unknown() {
  return <p class="muted">Unknown.</p>;
}

function NoCause({ incident }: { incident: Incident }) {
  return (
    <p>
      {incident.telemetryLost
        ? "Without telemetry, the state of these services is unknown."
        : "The evidence does not point to any service or dependency."}
    </p>
  );
}

function Where({ cause, incident }: { cause: Cause; incident: Incident }) {
  const ties = incident.causes.slice(1).filter((c) => c.tied);

  return (
    <>
      <PropagationPath cause={cause} incident={incident} />
      {cause.harmShare && <p>{cause.harmShare}</p>}
      <Witnesses cause={cause} />
      {ties.length > 0 && (
        <p>
          <StatusIcon tone="warn" /> Tied with <strong>{ties.map(causeLabel).join("; ")}</strong>. The evidence does not
          distinguish these causes.
        </p>
      )}
    </>
  );
}

/** The witnesses besides the charge, and the one that is missing. */
function Witnesses({ cause }: { cause: Cause }) {
  const witnesses = cause.witnesses.filter((w) => w.kind !== WitnessKind.CHARGE);

  return (
    <>
      {witnesses.map((w) => (
        <p key={w.statement}>
          <StatusIcon tone="good" />{" "}
          <strong>{w.kind === WitnessKind.CONTROL ? "Still works:" : "Its own evidence:"}</strong> {w.statement}
        </p>
      ))}
      {cause.missingWitness && (
        <p>
          <StatusIcon tone="warn" /> <strong>To confirm:</strong> {cause.missingWitness}
        </p>
      )}
    </>
  );
}

function How({ cause, incident }: { cause: Cause; incident: Incident }) {
  return (
    <>
      <p>{causeSummary(cause) || cause.title}</p>
      {cause.hotspot && <HotspotText hotspot={cause.hotspot} />}
      <ErrorText text={cause.errorText} />
      {cause.frame && (
        <p>
          It arises in <code>{cause.frame}</code>.
        </p>
      )}
      {otherErrors(incident).map((pattern) => (
        <ErrorText key={pattern} text={pattern} />
      ))}
      <Example incident={incident} />
    </>
  );
}

/** The description of a hotspot, with its name as code. */
function HotspotText({ hotspot: { description, name } }: { hotspot: Hotspot }) {
  const at = description.lastIndexOf(name);
  if (at < 0) return <p>{description}</p>;

  return (
    <p>
      {description.slice(0, at)}
      <code>{name}</code>
      {description.slice(at + name.length)}
    </p>
  );
}

function Which({ cause, incident }: { cause: Cause; incident: Incident }) {
  const { cohort } = cause;
  const scope = causeScope(cause);
  const compare = <a href={viewHref(incident, "comparison")}>Compare the requests with the baseline</a>;

  if (cohort) {
    return (
      <>
        <p>
          Those with{" "}
          <strong>
            {cohort.key}={cohort.value}
          </strong>
          . {cohort.statement}
        </p>
        <p class="links">
          <a href={hrefDuring(incident, "/traces", { q: cohortQuery(incident, cohort) })}>Their traces</a>
          {compare}
        </p>
      </>
    );
  }

  if (scope) {
    return (
      <p>
        Those that reach <strong>{scope}</strong>.
      </p>
    );
  }

  if (!cause.noCohortReason) return <p class="muted">Unknown. This needs traces of failed or slow requests.</p>;

  return (
    <p>
      <span class="muted">{cause.noCohortReason}</span> {compare}
    </p>
  );
}

function Changed({ incident }: { incident: Incident }) {
  const changes = rankChanges(incident);
  const [change] = changes;
  if (change?.implicated) return <ChangeLine change={change} incident={incident} />;

  const text = change
    ? `The evidence implicates no change. ${pluralize(changes.length, "change")} happened near the start; see Changes below.`
    : "No deploy, edit or reported change is known near the start.";

  return <p class="muted">{text}</p>;
}
