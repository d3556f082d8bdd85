import { diagnosis } from "../../api";
import { CommentButton } from "../../components/comment-button";
import { RelativeTime } from "../../components/page";
import { type Incident, IncidentState, type UserAction } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { notifyChange } from "../../live";
import { millis } from "../../model/time";

/** Buttons that acknowledge or resolve an open incident. */
export function StateButtons({ incident: { id, state, acknowledgement } }: { incident: Incident }) {
  if (state !== IncidentState.OPEN) return null;

  const submit = (method: "acknowledgeIncident" | "resolveIncident") => async (comment: string) => {
    await diagnosis[method]({ id, comment });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <>
      {!acknowledgement && (
        <CommentButton label="Acknowledge" title="Acknowledge this incident?" onSubmit={submit("acknowledgeIncident")}>
          Other users will see that you are handling it. The incident stays open.
        </CommentButton>
      )}
      <CommentButton label="Resolve" title="Resolve this incident?" onSubmit={submit("resolveIncident")}>
        Continuing symptoms will not reopen it, and plans that have not started become void.
      </CommentButton>
    </>
  );
}

/** Shows the user, time and comment of an acknowledgement or a manual resolution. */
export function UserActionNote({ verb, action }: { verb: string; action: UserAction | undefined }) {
  if (!action) return null;

  return (
    <p class="name" role="status">
      <strong>
        {verb} by {action.actor}
      </strong>{" "}
      <RelativeTime ms={millis(action.time)} />
      {action.comment && `: ${action.comment}`}
    </p>
  );
}
