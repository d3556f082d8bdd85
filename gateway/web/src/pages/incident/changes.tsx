import { Diff } from "../../components/diff";
import { TimeOfDay } from "../../components/page";
import type { Change, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { changeDetails, commitUrl, compareUrl, formatOffset } from "../../model/incident";
import { changeLabels } from "../../model/labels";
import { parseServiceId, serviceLabel } from "../../model/service";
import { millis } from "../../model/time";

/** The number of fields that a diff shows without scrolling the first screen. */
const maxFields = 4;

/** A change near an incident. An implicated edit of a Kubernetes object has its diff. */
export function ChangeLine({ change, incident }: { change: Change; incident: Incident }) {
  const { object, fields } = change;
  if (!object || !change.implicated || fields.length === 0) return <ChangeText change={change} incident={incident} />;

  const description = `${object.kind} ${[object.namespace, object.name].filter(Boolean).join("/")}`;

  return (
    <>
      <ChangeText change={{ ...change, description }} incident={incident} />
      <Diff fields={fields.slice(0, maxFields)} />
      {fields.length > maxFields && (
        <details>
          <summary>More changed fields ({fields.length - maxFields})</summary>
          <Diff fields={fields.slice(maxFields)} />
        </details>
      )}
    </>
  );
}

/** A change in one line, with a link to its commit. */
function ChangeText({ change, incident }: { change: Change; incident: Incident }) {
  const { serviceId, implicated } = change;
  const url = commitUrl(change);
  const comparison = compareUrl(change);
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
      {change.manager && ` · By ${change.manager}`}
      {change.actor && ` · Reported by ${change.actor}`}
      {url && " · "}
      {url && (
        <a href={url} target="_blank" rel="noreferrer" title={url}>
          Commit
        </a>
      )}
      {comparison && " · "}
      {comparison && (
        <a href={comparison} target="_blank" rel="noreferrer" title={comparison}>
          Compare revisions
        </a>
      )}
    </p>
  );
}
