// Display logic for incidents and on-demand diagnoses.

import {
  type Cause,
  CauseKind,
  type Change,
  ChangeKind,
  type Chart,
  type Disposition,
  DispositionKind,
  type Incident,
  IncidentState,
  type Mute,
  type NextStep,
  type StatePosterior,
  TimelineEventKind,
  Verdict,
} from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Link } from "./graph";
import { causeLabels, changeLabels } from "./labels";
import { formatPercent } from "./number";
import { colorCount, type Line, toLine } from "./series";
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
  return verdict === Verdict.INCONCLUSIVE ? "Possible cause" : "Root cause";
}

/** Reports whether the first cause is corrected, or inconclusive and not confirmed by a user. */
export function isDoubtful({ feedback, verdict }: Incident): boolean {
  return feedback ? !feedback.confirmed : verdict === Verdict.INCONCLUSIVE;
}

/** Returns the explanation of a cause without the sentences that its title, hotspot and evidence have. */
export function causeSummary({ title, explanation, evidence, hotspot }: Cause): string {
  if (explanation === title) return "";

  const rest = hotspot ? explanation.replace(` ${hotspot.description}`, "") : explanation;
  return evidence.reduce((text, e) => text.replace(` ${e.statement}`, ""), rest);
}

/** Returns the chart of the harm. Diagnoses and incidents of older versions have only those of their evidence. */
export function impactChart({ impact, causes }: Incident): Chart | undefined {
  return impact?.chart ?? causes[0]?.evidence.find((e) => e.chart)?.chart;
}

/** Returns the line of a chart with its baseline. A series that stops before end has a gap up to that time. */
export function impactLine({ points, baseline }: Chart, end: number): Line {
  let { times, values } = toLine(points).samples;
  if (end > times.at(-1)!) {
    times = Float64Array.of(...times, end);
    values = Float64Array.of(...values, Number.NaN);
  }

  if (baseline === undefined) return { samples: { times, values } };

  const band = [times[0]!, times.at(-1)!].map((time) => ({
    time,
    expected: baseline,
    lower: baseline,
    upper: baseline,
  }));

  return { samples: { times, values }, band };
}

/** The share of a chart below which the owners that it does not list are not drawn. */
const minOtherShare = 0.01;

/** Returns the parts of a chart by owner, largest first, followed by the rest. It returns none without traces. */
export function ownerLines({ points }: Chart): Line[] {
  const sums = new Map<string, number>();
  for (const { owners } of points) {
    for (const [id, value] of Object.entries(owners)) sums.set(id, (sums.get(id) ?? 0) + value);
  }

  const lines: Line[] = [...sums]
    .sort((a, b) => b[1] - a[1])
    .map(([id], i) => ({
      ...toLine(points.map((p) => ({ time: p.time, value: p.owners[id] ?? 0 }))),
      label: parseServiceId(id).name,
      color: `--series-${i % colorCount}`,
    }));

  const sum = (values: number[]) => values.reduce((a, b) => a + b, 0);
  const rest = points.map((p) => ({ time: p.time, value: Math.max(0, p.value - sum(Object.values(p.owners))) }));
  const hasRest = sum(rest.map((p) => p.value)) > minOtherShare * sum(points.map((p) => p.value));
  if (lines.length > 0 && hasRest) lines.push({ ...toLine(rest), label: "others", color: "--line-strong" });

  return lines;
}

/** Returns the answer to the first question in one sentence. */
export function harmSummary({ impact, telemetryLost, causes: [cause] }: Incident): string {
  // The summary of lost telemetry is advice, which is shown as the next step.
  if (telemetryLost) return "Unknown. No failed requests were observed.";
  return impact?.summary || (cause?.whyChain[0]?.evidence?.statement ?? cause?.evidence[0]?.statement ?? "Unknown.");
}

/** The share of the errors of an incident from which a group of them is shown. */
const frequentErrorShare = 0.1;

/** Returns the patterns of the frequent errors to which the typical error does not belong. */
export function otherErrors({ impact }: Incident): string[] {
  return impact?.errors.filter((e) => !e.typical && e.share >= frequentErrorShare).map((e) => e.pattern) ?? [];
}

/** Returns the steps for the cause that a user stated, or else for the first cause. Older incidents have no views. */
export function nextSteps({ feedback, causes: [cause] }: Incident): Pick<NextStep, "text" | "view">[] {
  if (feedback && !feedback.confirmed) return feedback.steps;
  if (cause?.steps.length) return cause.steps;
  return cause?.nextSteps.map((text) => ({ text, view: "service" })) ?? [];
}

/** Returns the heading of the next steps. After a verified recovery, they must not ask for the fix again. */
export function nextStepsTitle({ state, timeline }: Incident): string {
  const hasRecovered = timeline.some(
    (e) => e.kind === TimelineEventKind.REMEDIATION && e.description.startsWith("Recovery verified: "),
  );

  return state === IncidentState.RESOLVED && hasRecovered ? "If it returns" : "Next steps";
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

const fixPrefix = "Remediation started: ";

/** Returns the events to mark in a chart: implicated changes, later deliberate changes of the cause, and fixes. */
export function incidentMarkers(incident: Incident): { time: number; label: string }[] {
  const cause = incident.causes[0]?.serviceId;
  const deliberate = [ChangeKind.DEPLOY, ChangeKind.CONFIG, ChangeKind.FLAG, ChangeKind.SCALE];

  const isAttempt = (c: Change) =>
    c.serviceId === cause && deliberate.includes(c.kind) && millis(c.time) > millis(incident.startTime);

  const changes = rankChanges(incident).filter((c) => c.implicated || isAttempt(c));
  return [...changes.map(changeMarker), ...fixMarkers(incident)];
}

/** Returns the marker of a change in a chart. */
function changeMarker(c: Change): { time: number; label: string } {
  return {
    time: millis(c.time),
    label: `${changeLabels[c.kind]}: ${parseServiceId(c.serviceId).name} ${c.version || c.reason}`.trim(),
  };
}

/** Returns the markers of the remediations of an incident. */
function fixMarkers({ timeline }: Incident): { time: number; label: string }[] {
  return timeline
    .filter((e) => e.kind === TimelineEventKind.REMEDIATION && e.description.startsWith(fixPrefix))
    .map((e) => ({ time: millis(e.time), label: `Fix: ${e.description.slice(fixPrefix.length)}` }));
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
export function muteScopes({ causes, serviceIds, namespace, environment }: Incident): MuteScope[] {
  const service = causes[0]?.serviceId ?? (serviceIds.length === 1 ? serviceIds[0]! : "");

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

/** Describes the cluster, version, node and instances to which a fault is confined, or returns "". */
export function causeScope({ cluster, version, node, instances }: Cause): string {
  return [
    cluster && `cluster ${cluster}`,
    version && `version ${version}`,
    node && `node ${node}`,
    instances.length > 0 && `${instances.length === 1 ? "instance" : "instances"} ${instances.join(", ")}`,
  ]
    .filter(Boolean)
    .join(" · ");
}

export function incidentDuration({ startTime, endTime }: Pick<Incident, "startTime" | "endTime">): string {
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

/** Returns the services to show on the map: the affected ones and the neighbors of the cause. */
export function mapServices(cause: Cause, calls: readonly Link[]): Set<string> {
  const neighbors = calls.map((c) => [c.client, c.server]).filter((ends) => ends.includes(cause.serviceId));
  return new Set([...cause.propagationPath, ...cause.affectedServiceIds, ...neighbors.flat()]);
}
