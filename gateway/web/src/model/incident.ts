// Display logic for incidents and on-demand diagnoses.

import {
  type Cause,
  CauseKind,
  type Change,
  type Disposition,
  DispositionKind,
  type Incident,
  IncidentState,
  type Mute,
  Severity,
  type StatePosterior,
  Verdict,
} from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Link } from "./graph";
import { causeLabels } from "./labels";
import { formatPercent } from "./number";
import type { Bounds } from "./range";
import { parseServiceId, serviceLabel } from "./service";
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
export function causeHeading({ feedback, verdict, causes }: Incident): string {
  if (causes.length === 0) return "No cause identified";
  if (feedback) return feedback.confirmed ? "Root cause" : "Original diagnosis";
  return verdict === Verdict.INCONCLUSIVE ? "Suspect" : "Root cause";
}

/** Returns the environment, cluster and namespace of an incident, as far as they are known. */
export function incidentPlace({ environment, cluster, namespace }: Incident): string {
  return [environment, cluster && `cluster ${cluster}`, namespace && `namespace ${namespace}`]
    .filter(Boolean)
    .join(", ");
}

export function dispositionLabel({ kind }: Disposition): string {
  return kind === DispositionKind.FALSE_ALARM ? "False alarm" : "Duplicate";
}

/** Returns short labels for what users, rules and mutes have decided about an incident. */
export function incidentTags({
  state,
  acknowledgement,
  mute,
  disposition,
  downgrade,
  importance,
  team,
}: Incident): string[] {
  const tags: string[] = [];

  if (acknowledgement && state === IncidentState.OPEN) tags.push("Acknowledged");
  if (mute) tags.push("Muted");
  if (disposition) tags.push(dispositionLabel(disposition));
  if (downgrade) tags.push("Lowered");
  if (importance === "low") tags.push("Low importance");
  if (team) tags.push(`Team ${team}`);

  return tags;
}

/** Reports whether an incident has, or had, a severity that pages. */
export function isPaging({ severity, messages }: Incident): boolean {
  return severity > Severity.INFO || messages.some((m) => m.severity > Severity.INFO);
}

/** Returns the time range of an incident. An open incident lasts until now, unless it is from a recording. */
export function incidentBounds({ startTime, endTime, lastTime, live }: Incident, now: number): Bounds {
  const from = millis(startTime);
  const to = !endTime && live ? now : millis(endTime ?? lastTime ?? startTime);
  return { from, to: Math.max(from, to) };
}

/** Formats the length of a time range, to the second. */
export function formatLength({ from, to }: Bounds): string {
  return formatDuration(Math.max(1, Math.round((to - from) / 1000)) * 1000);
}

/** Returns the URL of the commit of a change, or "". It comes from telemetry, so other schemes are dropped. */
export function commitUrl({ url }: Change): string {
  return /^https?:\/\//i.test(url) ? url : "";
}

/** Like commitUrl, for the page that compares the commits before and after a deploy. */
export function compareUrl(change: Change): string {
  return commitUrl({ ...change, url: change.compareUrl });
}

export type MuteScope = Pick<Mute, "service" | "namespace" | "environment">;

/** Returns the scopes of the mutes that would match an incident, narrowest first. */
export function muteScopes(incident: Incident): MuteScope[] {
  const { feedback, causes, serviceIds } = incident;
  const diagnosed = causes[0]?.serviceId ?? (serviceIds.length === 1 ? serviceIds[0]! : "");
  const service = feedback?.serviceId ?? diagnosed;

  // The location of the incident belongs to the diagnosed cause.
  const { namespace, environment } = service === diagnosed ? incident : parseServiceId(service);

  return [
    { service, namespace: "", environment: "" },
    { service: "", namespace, environment: namespace && environment },
    { service: "", namespace: "", environment },
  ].filter((scope) => scope.service || scope.namespace || scope.environment);
}

/** Describes the scope of a mute: "Service cart in namespace shop". */
export function muteLabel({ service, namespace, environment }: MuteScope): string {
  const label = [
    service && `service ${serviceLabel(service)}`,
    namespace && `namespace ${namespace}`,
    environment && `environment ${environment}`,
  ]
    .filter(Boolean)
    .join(" in ");

  return label.charAt(0).toUpperCase() + label.slice(1);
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

/** Lists the states with a probability of at least 1 %, most probable first, or nothing if only "unknown" has one. */
export function formatPosterior({ healthy, degraded, failing, unknown }: StatePosterior): string {
  if (Math.max(healthy, degraded, failing) < 0.01) return "";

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
