// Combines the changes that were reported, found by diagnoses, sent by the Kubernetes watcher or inferred
// from versions.

import { create } from "@bufbuild/protobuf";
import { type Change, ChangeKind, ChangeSchema } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { LogRecord } from "../gen/triflow/logs/v1/logs_pb";
import { attribute } from "./attributes";
import { parseServiceId } from "./service";
import { millis } from "./time";

interface KubernetesObject {
  kind: string;
  namespace?: string;
  name: string;
}

/** The parts of kube.Edit that a list of changes uses. */
interface Edit {
  object: KubernetesObject;
  manager?: string;
  targets?: (KubernetesObject & { services?: string[] })[];
}

/** Returns the log search for the Kubernetes edits that mention a service, or for all of them if id is empty. */
export function editQuery(id: string): string {
  const edits = "triflow.k8s.type=edit";
  const { name } = parseServiceId(id);
  return /^[a-z0-9.-]+$/.test(name) ? `${edits} triflow.k8s.data=*${name}*` : edits;
}

/**
 * Converts a log record of the Kubernetes watcher to a change. It returns undefined if the record is malformed,
 * or if id is not empty and the edit does not concern that service. An edit concerns the services that have the
 * name of one of its workloads or Kubernetes Services, unless they are in another namespace.
 */
export function editChange(record: LogRecord, id: string): Change | undefined {
  const { name, namespace } = parseServiceId(id);

  try {
    const { object, manager, targets = [] }: Edit = JSON.parse(attribute(record.attributes, "triflow.k8s.data") ?? "");
    const inNamespace = targets.filter((t) => !namespace || t.namespace === namespace);
    const names = inNamespace.flatMap((t) => [t.name, ...(t.services ?? [])]);
    if (id && !names.includes(name)) return undefined;

    return create(ChangeSchema, {
      time: record.time,
      kind: ChangeKind.CONFIG,
      service: targets.map((t) => t.name).join(", "),
      description: record.body,
      object: { kind: object.kind, namespace: object.namespace, name: object.name },
      manager,
    });
  } catch {
    return undefined; // any sender can set these attributes
  }
}

/** Reports whether a change is of the service with the ID. A reported change may omit the namespace and environment. */
export function isChangeOf({ serviceId }: Change, id: string): boolean {
  const changed = parseServiceId(serviceId);
  const service = parseServiceId(id);
  const agrees = (part: "namespace" | "environment") => !changed[part] || changed[part] === service[part];

  return changed.name === service.name && agrees("namespace") && agrees("environment");
}

/** Deploys of one version that are this close together are one rollout. */
const rolloutMillis = 10 * 60_000;

/** The changes from one source. */
export interface ChangeSource {
  changes: Change[];
  /** The uncertainty of their times. */
  resolutionMillis?: number;
}

/** Returns the changes of all sources, latest first. Of duplicates, it keeps the one from the earliest source. */
export function mergeChanges(sources: ChangeSource[]): Change[] {
  const merged: Change[] = [];

  for (const { changes, resolutionMillis = 0 } of sources) {
    const earlier = [...merged];
    for (const change of changes) {
      if (!earlier.some((known) => isDuplicate(known, change, resolutionMillis))) merged.push(change);
    }
  }

  return merged.sort((a, b) => millis(b.time) - millis(a.time));
}

function isDuplicate(known: Change, change: Change, resolutionMillis: number): boolean {
  const distance = Math.abs(millis(known.time) - millis(change.time));
  const sameTime = distance < 1000;
  if (change.object) return sameTime && objectKey(known) === objectKey(change);
  if (!isChangeOf(known, change.serviceId)) return false;

  const isDeploy = change.kind === ChangeKind.DEPLOY && change.version !== "";
  if (isDeploy) return known.version === change.version && distance < rolloutMillis + resolutionMillis;
  return sameTime && known.kind === change.kind && known.instance === change.instance;
}

function objectKey({ object }: Change): string {
  return object ? `${object.kind} ${object.namespace}/${object.name}` : "";
}

/** Names a change: "deploy 3.3.0", "restart" or "ConfigMap edit". */
export function changeLabel({ kind, version, reason, object }: Change): string {
  if (kind === ChangeKind.DEPLOY && version) return `deploy ${version}`;
  if (object) return `${object.kind} edit`;
  return reason || ChangeKind[kind].toLowerCase();
}

export function toMarkers(changes: Change[] = []) {
  return changes.map((c) => ({ time: millis(c.time), label: changeLabel(c) }));
}
