// Display logic for incidents and on-demand diagnoses.

import {
  type Cause,
  CauseKind,
  type Change,
  type Incident,
  type StatePosterior,
  Verdict,
} from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Link } from "./graph";
import { causeLabels } from "./labels";
import { formatPercent } from "./number";
import { serviceLabel } from "./service";
import { formatDuration, millis } from "./time";

/** Returns the label of a built-in fault type, or the name of a user-defined one. */
export function faultLabel({ kind, faultType }: Pick<Cause, "kind" | "faultType">): string {
  return kind === CauseKind.CUSTOM ? faultType.replaceAll("_", " ") : causeLabels[kind];
}

/** Names a cause or feedback: "cart, slow code". */
export function causeLabel(cause: Pick<Cause, "serviceId" | "kind" | "faultType">): string {
  return `${serviceLabel(cause.serviceId)}, ${faultLabel(cause)}`;
}

/** Returns the heading for the first cause. An uncertain or corrected cause is not called the root cause. */
export function causeHeading({ feedback, verdict }: Incident): string {
  if (feedback) return feedback.confirmed ? "Root cause" : "Original diagnosis";
  return verdict === Verdict.INCONCLUSIVE ? "Possible cause" : "Root cause";
}

/** Describes the version, node and instances to which a fault is confined, or returns "". */
export function causeScope({ version, node, instances }: Cause): string {
  return [
    version && `version ${version}`,
    node && `node ${node}`,
    instances.length > 0 && `${instances.length === 1 ? "instance" : "instances"} ${instances.join(", ")}`,
  ]
    .filter(Boolean)
    .join(" · ");
}

export function incidentDuration({ startTime, endTime }: Incident): string {
  return endTime ? formatDuration(millis(endTime) - millis(startTime)) : "Ongoing";
}

/** Merges the equally assessed deploys of one version to several instances into the first one. */
function mergeRollouts(changes: Change[]): Change[] {
  const merged = new Map<unknown, Change>();
  for (const c of changes) {
    const key = c.version && c.instance ? JSON.stringify([c.serviceId, c.version, c.assessment]) : c;
    const first = merged.get(key);
    merged.set(key, first ? { ...first, instance: `${first.instance}, ${c.instance}` } : c);
  }
  return [...merged.values()];
}

/** Orders changes by relevance: implicated ones first, then by distance from the start. */
export function rankChanges({ changes, startTime }: Incident): Change[] {
  const distance = (c: Change) => Math.abs(millis(c.time) - millis(startTime));
  return mergeRollouts(changes).sort(
    (a, b) => Number(b.implicated) - Number(a.implicated) || distance(a) - distance(b),
  );
}

/** Returns the description of a change, followed by the details that it does not mention. */
export function changeDetails(c: Change): string {
  const versions = [c.previousVersion, c.version].filter(Boolean);
  const isNew = (text: string) => !c.description.includes(text);
  return [c.description, versions.some(isNew) && versions.join(" → "), ...[c.instance, c.reason].filter(isNew)]
    .filter(Boolean)
    .join(" · ");
}

/** Formats an offset from the start of an incident, to the second: "20 s before the start". */
export function formatOffset(ms: number): string {
  const rounded = Math.round(Math.abs(ms) / 1000) * 1000;
  return rounded === 0 ? "at the start" : `${formatDuration(rounded)} ${ms < 0 ? "before" : "after"} the start`;
}

/** Lists the states with a probability of at least 1 %, most probable first. */
export function formatPosterior({ healthy, degraded, failing, unknown }: StatePosterior): string {
  return Object.entries({ healthy, degraded, failing, unknown })
    .filter(([, p]) => p >= 0.01)
    .sort((a, b) => b[1] - a[1])
    .map(([state, p]) => `${formatPercent(p)} ${state}`)
    .join(", ");
}

/** Reports whether a call is a step of a propagation path. Faults can propagate in either direction. */
export function isOnPath(path: readonly string[], { client, server }: Link): boolean {
  const [from, to] = [path.indexOf(client), path.indexOf(server)];
  return from >= 0 && to >= 0 && Math.abs(from - to) === 1;
}

/** Returns the services to show on the map: the affected ones and the neighbors of the cause. */
export function mapServices(cause: Cause, calls: readonly Link[]): Set<string> {
  const neighbors = calls.map((c) => [c.client, c.server]).filter((ends) => ends.includes(cause.serviceId));
  return new Set([...cause.propagationPath, ...cause.affectedServiceIds, ...neighbors.flat()]);
}
