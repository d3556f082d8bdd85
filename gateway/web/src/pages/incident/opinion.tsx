import { useEffect, useRef, useState } from "preact/hooks";
import { type ApiError, diagnosis, toApiError } from "../../api";
import { useReadOnly } from "../../components/auth";
import { FactList } from "../../components/facts";
import { TimeOfDay } from "../../components/page";
import { PromptButton } from "../../components/prompt";
import { ErrorAlert } from "../../components/states";
import { Status, StatusIcon } from "../../components/status";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { Agreement, type ModelAnswer } from "../../gen/triflow/diagnosis/v1/diff_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { notifyChange } from "../../live";
import { periodBounds } from "../../model/difference";
import { millis } from "../../model/time";
import { Part } from "./part";

/** The limit of the API. */
const maxRequests = 3;

/** Notifications link to this anchor. */
const anchor = "second-opinion";

/** The answer of the language model, if one is enabled. All text of the model is plain. */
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
  if (!opinion || !(hasFacts || opinion.answer || opinion.error)) return null;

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

  const answer = opinion.answer;
  const requests = opinion.requestTimes.length;
  const canAsk = !readOnly && hasFacts && !opinion.pending && requests < maxRequests;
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
      <Part title="Second opinion">
        <p class="muted">Language model {answer?.model ?? opinion.model}</p>
        {answer && <Answer answer={answer} />}
        {opinion.pending && (
          <p class="muted" role="status">
            Waiting for the model.
          </p>
        )}
        {opinion.error && (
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
          {opinion.prompt && (
            <PromptButton label="What was sent" queryKey={`sent ${id} ${requests}`} load={async () => opinion} />
          )}
        </div>
      </Part>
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
      {period && <FactList facts={facts} frame={{ period: periodBounds(period), baseline: [] }} />}
    </>
  );
}
