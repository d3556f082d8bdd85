import { remediation } from "../../api";
import { useCaller, useReadOnly } from "../../components/auth";
import { CommentButton, type SignedComment } from "../../components/comment-button";
import { RelativeTime } from "../../components/page";
import { Status } from "../../components/status";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { notifyChange } from "../../live";
import { millis } from "../../model/time";
import { useQuery } from "../../query";

// Change notifications are per tenant, but the switch is global, so it is also polled.
function useStopSwitch() {
  return useQuery("stop switch", (signal) => remediation.getStopSwitch({}, { signal }), {
    refreshOn: ChangeKind.REMEDIATION,
    intervalMillis: 10_000,
  }).data?.stopSwitch;
}

/** A banner that is shown while remediation is stopped. */
export function StopBanner() {
  const stop = useStopSwitch();
  if (!stop?.stopped) return null;

  return (
    <p class="banner name" role="status">
      <Status tone="warn" soft>
        Remediation is stopped
      </Status>
      <span>
        Stopped {stop.actor && `by ${stop.actor} `}
        <RelativeTime ms={millis(stop.updateTime)} />
        {stop.reason && `: ${stop.reason}`}
      </span>
    </p>
  );
}

/** Stops or resumes remediation. It is hidden from callers without cluster access or the operate role. */
export function StopButton() {
  const stop = useStopSwitch();
  const readOnly = useReadOnly();
  if (!useCaller()?.clusterAccess || readOnly) return null;

  const update =
    (stopped: boolean) =>
    async ({ comment, author }: SignedComment) => {
      await remediation.updateStopSwitch({ stopped, reason: comment, author });
      notifyChange(ChangeKind.REMEDIATION, "");
    };

  // The keys close an open dialog if another user sets the switch, instead of reversing its effect.
  return stop?.stopped ? (
    <CommentButton key="resume" label="Resume remediation" title="Resume remediation?" onSubmit={update(false)}>
      Approved and automatic plans of all tenants can change their targets again.
    </CommentButton>
  ) : (
    <CommentButton key="stop" label="Stop remediation" title="Stop remediation?" onSubmit={update(true)}>
      No plan of any tenant changes its target until remediation is resumed. Notifications and planning continue.
    </CommentButton>
  );
}
