import { useEffect, useRef, useState } from "preact/hooks";
import { type ApiError, diagnosis, toApiError } from "../../api";
import { useReadOnly } from "../../components/auth";
import { FactList } from "../../components/facts";
import { Section, TimeOfDay } from "../../components/page";
import { PromptButton } from "../../components/prompt";
import { ErrorAlert } from "../../components/states";
import { Status, StatusIcon } from "../../components/status";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { Agreement, type ModelAnswer } from "../../gen/triflow/diagnosis/v1/diff_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { notifyChange } from "../../live";
import { periodBounds } from "../../model/difference";
import { millis } from "../../model/time";

/** The limit of the API. */
const maxRequests = 3;

/** Notifications link to this anchor. */
const anchor = "second-opinion";

/** The answer of the language model, and the prompt for another one. All text of the model is plain. */
export function SecondOpinion({ incident }: { incident: Incident }) {
  const { id, secondOpinion: opinion, feedback } = incident;
  const readOnly = useReadOnly();
  const element = useRef<HTMLDivElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();

  useEffect(() => {
    if (location.hash === `#${anchor}`) element.current?.scrollIntoView();
  }, []);

  const hasFacts = Boolean(incident.difference?.facts.length);
  if (!hasFacts && !opinion?.answer && !opinion?.error) return null;

  const act = (request: () => Promise<unknown>) => async () => {
    setBusy(true);
    setError(undefined);

    try {
      await request();
      notifyChange(ChangeKind.INCIDENT, id);
    } catch (e) {
      setError(toApiError(e));
    }

    setBusy(false);
  };

  const answer = opinion?.answer;
  const requests = opinion?.requestTimes.length ?? 0;
  const canAsk = !readOnly && hasFacts && opinion && !opinion.pending && requests < maxRequests;
  const canAccept = !readOnly && answer?.entity && answer.agreement !== Agreement.SAME_ENTITY && !feedback;

  const ask = act(() => diagnosis.requestSecondOpinion({ id }));

  const accept = act(() =>
    diagnosis.submitFeedback({
      id,
      service: answer!.entityIds[0] ?? answer!.entity,
      faultType: "unknown",
      comment: `Accepted from the language model ${answer!.model}.`,
    }),
  );

  return (
    <div id={anchor} ref={element}>
      <Section title="Second opinion" note={opinion && `Language model ${answer?.model ?? opinion.model}`}>
        <div class="incident-stack">
          {!opinion && <p class="muted">No language model is enabled. You can give the facts to one yourself.</p>}
          {answer && <Answer answer={answer} />}
          {opinion?.pending && (
            <p class="muted" role="status">
              Waiting for the model.
            </p>
          )}
          {opinion?.error && (
            <p role="status">
              <StatusIcon tone="warn" /> {opinion.error}
            </p>
          )}
          {error && <ErrorAlert error={error} />}
          <div class="incident-buttons">
            {canAccept && (
              <button type="button" class="button is-small" disabled={isBusy} onClick={accept}>
                Accept as the cause
              </button>
            )}
            {canAsk && (
              <button type="button" class="button is-small" disabled={isBusy} onClick={ask}>
                {requests === 0 ? "Ask the model" : `Ask again (${maxRequests - requests} left)`}
              </button>
            )}
            {opinion?.prompt && (
              <PromptButton label="What was sent" queryKey={`sent ${id} ${requests}`} load={async () => opinion} />
            )}
            {hasFacts && (
              <PromptButton
                label="Copy for an assistant"
                queryKey={`prompt ${id}`}
                load={(signal) => diagnosis.getPrompt({ incidentId: id }, { signal })}
              />
            )}
          </div>
        </div>
      </Section>
    </div>
  );
}

function Answer({ answer }: { answer: ModelAnswer }) {
  const { entity, agreement, whatHappened, nextStep, facts, period } = answer;
  const agrees = agreement === Agreement.SAME_ENTITY;

  return (
    <>
      <p class="state-line name">
        <strong>{entity || "Unknown"}</strong>
        {agreement !== Agreement.UNSPECIFIED && (
          <Status tone={agrees ? "good" : "warn"} soft>
            {agrees ? "Agrees with the diagnosed cause" : "Differs from the diagnosed cause"}
          </Status>
        )}
      </p>
      <p>{whatHappened}</p>
      {nextStep && (
        <p>
          <strong>Its next step:</strong> {nextStep}
        </p>
      )}
      <p class="muted">
        A model can be wrong, and telemetry can mislead it. It cites these facts, as they were at{" "}
        <TimeOfDay ms={millis(period?.endTime)} />:
      </p>
      {period && <FactList facts={facts} period={periodBounds(period)} />}
    </>
  );
}
