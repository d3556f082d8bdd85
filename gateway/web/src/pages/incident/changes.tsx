import { TimeOfDay } from "../../components/page";
import type { Change, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { changeDetails, commitUrl, formatOffset } from "../../model/incident";
import { changeLabels } from "../../model/labels";
import { parseServiceId, serviceLabel } from "../../model/service";
import { millis } from "../../model/time";

/** A change near an incident, with a link to its commit. */
export function ChangeLine({ change, incident }: { change: Change; incident: Incident }) {
  const { serviceId, implicated } = change;
  const url = commitUrl(change);
  // The instances of a rollout would hide its versions.
  const details = changeDetails(implicated && change.version ? { ...change, instance: "" } : change);

  const service =
    serviceId === incident.causes[0]?.serviceId ? parseServiceId(serviceId).name : serviceLabel(serviceId);

  return (
    <p>
      <strong>
        {changeLabels[change.kind]}: {service}
      </strong>{" "}
      {implicated ? (
        <>
          at <TimeOfDay ms={millis(change.time)} />
        </>
      ) : (
        formatOffset(millis(change.time) - millis(incident.startTime))
      )}
      {details && ` · ${details}`}
      {change.actor && ` · Reported by ${change.actor}`}
      {url && " · "}
      {url && (
        <a href={url} target="_blank" rel="noreferrer" title={url}>
          Commit
        </a>
      )}
    </p>
  );
}
