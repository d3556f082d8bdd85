import { Fragment } from "preact";
import { Diff } from "../../components/diff";
import { Fold, TimeOfDay } from "../../components/page";
import { StatusIcon } from "../../components/status";
import type { Change, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { candidateLabel, type ObjectDiff, objectLabel, releaseLabel, splitFields } from "../../model/edits";
import { changeDetails, commitUrl, compareUrl, formatOffset, rankChanges } from "../../model/incident";
import { changeLabels } from "../../model/labels";
import { parseServiceId, serviceLabel } from "../../model/service";
import { millis } from "../../model/time";

/** Returns the change that is the cause, unless a user has corrected that. */
function implicatedChange(incident: Incident): Change | undefined {
  const [change] = rankChanges(incident);
  return change?.implicated && incident.feedback?.confirmed !== false ? change : undefined;
}

/** Links to the commit of the deploy that is the cause. An edit has these links in its own line. */
export function ImplicatedCommit({ incident }: { incident: Incident }) {
  const change = implicatedChange(incident);
  if (!change || change.object) return null;

  return commitLinks(change).map(({ label, url }) => (
    <a key={label} class="text-action" href={url} target="_blank" rel="noreferrer" title={url}>
      {label}
    </a>
  ));
}

function commitLinks(change: Change): { label: string; url: string }[] {
  const links = [
    { label: "Commit", url: commitUrl(change) },
    { label: "Compare revisions", url: compareUrl(change) },
  ];

  return links.filter((link) => link.url);
}

/** The edit of a Kubernetes object that is the cause, with its diff. */
export function ImplicatedEdit({ incident }: { incident: Incident }) {
  const change = implicatedChange(incident);
  if (!change?.object) return null;

  return (
    <div class="answer-change incident-stack">
      <ChangeLine change={change} incident={incident} />
      <Candidates incident={incident} />
    </div>
  );
}

/** The folded changes near the start, without the edit below the cause. */
export function OtherChanges({ incident }: { incident: Incident }) {
  const isDetailed = implicatedChange(incident)?.object !== undefined;
  const changes = rankChanges(incident).slice(isDetailed ? 1 : 0);
  if (changes.length === 0) return null;

  return (
    <Fold title={isDetailed ? "Other changes" : "Changes"} count={changes.length}>
      <ul class="incident-stack">
        {changes.map((change, i) => (
          <li key={i}>
            <ChangeLine change={change} incident={incident} />
            <p class="muted">{change.assessment}</p>
          </li>
        ))}
      </ul>
    </Fold>
  );
}

/** A change near an incident. An implicated edit of a Kubernetes object, or release, has its diff. */
function ChangeLine({ change, incident }: { change: Change; incident: Incident }) {
  const hasDiff = change.fields.length > 0 || change.otherEdits.length > 0;
  if (!change.object || !change.implicated || !hasDiff) return <ChangeText change={change} incident={incident} />;

  const { shown, folded } = splitFields(change);
  const description = releaseLabel(change) || (shown[0]?.label ?? "");
  const foldedCount = folded.reduce((sum, { fields }) => sum + Math.max(fields.length, 1), 0);

  return (
    <>
      <ChangeText change={{ ...change, description }} incident={incident} />
      <ObjectDiffs diffs={shown} named={description} />
      {folded.length > 0 && (
        <details>
          <summary>More changes ({foldedCount})</summary>
          <div class="incident-stack">
            <ObjectDiffs diffs={folded} named={change.otherEdits.length === 0 ? description : ""} />
          </div>
        </details>
      )}
    </>
  );
}

/** Diffs below the names of their objects, except for the name that is already shown. */
function ObjectDiffs({ diffs, named }: { diffs: ObjectDiff[]; named: string }) {
  return diffs.map(({ label, fields }) => (
    <Fragment key={label}>
      {label !== named && <p>{label}</p>}
      <Diff fields={fields} />
    </Fragment>
  ));
}

/** The fields that the evidence does not distinguish. */
function Candidates({ incident }: { incident: Incident }) {
  const candidates = (incident.causes[0]?.candidates ?? []).map(candidateLabel);
  if (candidates.length === 0) return null;

  return (
    <div>
      <p>
        <StatusIcon tone="warn" /> The evidence does not distinguish these fields:
      </p>
      {candidates.map((label) => (
        <p key={label} class="name">
          <code>{label}</code>
        </p>
      ))}
    </div>
  );
}

/** A change in one line, with a link to its commit. */
function ChangeText({ change, incident }: { change: Change; incident: Incident }) {
  const { serviceId, implicated } = change;
  // The instances of a rollout would hide its versions.
  const details = changeDetails(implicated && change.version ? { ...change, instance: "" } : change);

  const service =
    serviceId === incident.causes[0]?.serviceId ? parseServiceId(serviceId).name : serviceLabel(serviceId);

  return (
    <p>
      <strong>
        {change.released ? "Release" : changeLabels[change.kind]}: {service}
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
      {change.controller && ` · For ${objectLabel(change.controller)}`}
      {[change, ...change.otherEdits].some((e) => e.undoneRevertTime) && " · Undid the revert"}
      {change.actor && ` · Reported by ${change.actor}`}
      {commitLinks(change).map(({ label, url }) => (
        <Fragment key={label}>
          {" · "}
          <a href={url} target="_blank" rel="noreferrer" title={url}>
            {label}
          </a>
        </Fragment>
      ))}
    </p>
  );
}
