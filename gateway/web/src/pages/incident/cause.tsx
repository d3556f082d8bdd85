import type { ComponentChildren } from "preact";
import { factHref, Values } from "../../components/fact-row";
import { Icon } from "../../components/icons";
import { CertaintyMeter, Letter } from "../../components/incident-marks";
import { TimeOfDay } from "../../components/page";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Fact } from "../../gen/triflow/diagnosis/v1/diff_pb";
import type { Candidate } from "../../gen/triflow/diagnosis/v1/view_pb";
import type { Frame } from "../../model/frame";
import { millis } from "../../model/time";
import { candidateLetter, rowOf, viewOf } from "../../model/view";
import { ImplicatedCommit, ImplicatedEdit } from "./changes";
import { ErrorQuote } from "./error";
import { useExample } from "./example";

/** The cause or up to three suspects, with the certainty and the reasons for it. */
export function Cause({
  incident,
  frame,
  question,
}: {
  incident: Incident;
  frame: Frame;
  question: ComponentChildren;
}) {
  const { certainty, certaintyLabel, origin, candidates, otherFaults, reasons } = viewOf(incident);
  const example = useExample(incident);
  const hasRivals = candidates.length > 1;

  return (
    <section class="answer-cause" aria-label="Cause">
      <div class="answer-label">
        <h2>
          <CertaintyMeter certainty={certainty} />
          {certaintyLabel || "Cause unknown"}
        </h2>
        {question}
      </div>
      {origin && (
        <p class="answer-origin">
          <span class="muted">Origin:</span> {origin}
        </p>
      )}
      <div class={hasRivals ? "candidates has-rivals" : "candidates"}>
        {candidates.map((candidate, i) => (
          <div key={i}>
            <Statement candidate={candidate} letter={hasRivals ? candidateLetter(i) : ""} />
            {candidate.error ? (
              <ErrorQuote candidate={candidate} stackTrace={i === 0 ? example?.stackTrace : ""} />
            ) : (
              candidate.fact && <Support fact={candidate.fact} frame={frame} />
            )}
          </div>
        ))}
      </div>
      <ImplicatedEdit incident={incident} />
      {otherFaults.map((fault) => (
        <div key={fault.entityId}>
          <p class="answer-origin">
            <span class="muted">Also:</span> {fault.title}
          </p>
          {fault.error && <ErrorQuote candidate={fault} stackTrace="" />}
        </div>
      ))}
      <div class="answer-foot">
        <ul class="reasons">
          {reasons.map(({ text, met }) => (
            <li key={text} class={met ? "is-met" : undefined}>
              <Icon name={met ? "check" : "missing"} />
              {!met && <span class="sr-only">Missing: </span>}
              {text}
            </li>
          ))}
        </ul>
        <div class="answer-links">
          <ImplicatedCommit incident={incident} />
          {example && (
            <a class="text-action" href={example.href}>
              Example trace
            </a>
          )}
        </div>
      </div>
    </section>
  );
}

function Statement({ candidate: { title, changeTime }, letter }: { candidate: Candidate; letter: string }) {
  return (
    <p class="statement">
      {letter && <Letter>{letter}</Letter>}{" "}
      <span>
        {title}{" "}
        {changeTime && (
          <span class="statement-time">
            since <TimeOfDay ms={millis(changeTime)} />
          </span>
        )}
      </span>
    </p>
  );
}

/** The first fact of a candidate that has no error. */
function Support({ fact, frame }: { fact: Fact; frame: Frame }) {
  const row = rowOf(fact);

  return (
    <a class="support" href={factHref(fact, frame.period)}>
      <span class="support-signal">
        {row.signal} {row.detail && <span class="muted">{row.detail}</span>} {row.quote && <code>{row.quote}</code>}
      </span>{" "}
      <span class="support-values">
        <Values row={row} />
      </span>
    </a>
  );
}
