// Display labels for API enums.

import type { IconName } from "../components/icons";
import { FindingKind, NodeKind, TraceState } from "../gen/triflow/assembly/v1/assembly_pb";
import {
  CauseKind,
  ChangeKind,
  HealthState,
  IncidentMessageKind,
  Severity,
  Verdict,
} from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { Signal } from "../gen/triflow/handoff/v1/handoff_pb";
import { Completeness } from "../gen/triflow/sampling/v1/sampling_pb";
import { formatCount } from "./number";

/** A status category. Each has its own color and icon shape. */
export type Tone = "good" | "warn" | "bad" | "busy" | "off";

export const healthLabels: Record<HealthState, [Tone, string]> = {
  [HealthState.UNSPECIFIED]: ["off", "Unknown"],
  [HealthState.HEALTHY]: ["good", "Healthy"],
  [HealthState.DEGRADED]: ["warn", "Degraded"],
  [HealthState.FAILING]: ["bad", "Failing"],
  [HealthState.UNKNOWN]: ["off", "Unknown"],
};

export const causeLabels: Record<CauseKind, string> = {
  [CauseKind.UNSPECIFIED]: "unknown fault type",
  [CauseKind.UNKNOWN]: "unknown fault type",
  [CauseKind.SLOW]: "slow code",
  [CauseKind.FAILING]: "errors",
  [CauseKind.CONTEXT_LOST]: "lost trace context",
  [CauseKind.RETRY_STORM]: "retry storm",
  [CauseKind.DOWN]: "down",
  [CauseKind.CPU]: "CPU saturation",
  [CauseKind.MEMORY]: "memory pressure",
  [CauseKind.DISK]: "disk pressure",
  [CauseKind.POOL_EXHAUSTION]: "pool exhaustion",
  [CauseKind.QUEUEING]: "queueing or network delay",
  [CauseKind.SLOW_DEPENDENCY]: "slow dependency",
  [CauseKind.UNAVAILABLE_DEPENDENCY]: "unavailable dependency",
  [CauseKind.CONSUMER_LAG]: "consumer lag",
  [CauseKind.BAD_INSTANCE]: "bad instance",
  [CauseKind.BAD_NODE]: "bad node",
  [CauseKind.BAD_DEPLOY]: "bad deploy",
  [CauseKind.BAD_CONFIG]: "bad configuration",
  [CauseKind.OVERLOAD]: "overload",
  [CauseKind.CHANGED_CODE_PATH]: "changed code path",
  [CauseKind.CRASH_LOOP]: "crash loop",
  [CauseKind.IMAGE_PULL]: "image pull failure",
  [CauseKind.UNSCHEDULABLE]: "unschedulable pods",
  [CauseKind.FAILING_PROBE]: "failing probe",
  [CauseKind.MISSING_REPLICAS]: "missing replicas",
  [CauseKind.NODE_NOT_READY]: "node not ready",
  [CauseKind.FAILING_CHECK]: "failing uptime check",
  [CauseKind.DNS_FAILURE]: "DNS failure",
  [CauseKind.TLS_FAILURE]: "TLS failure",
  [CauseKind.RATE_LIMITED]: "rate limiting",
  [CauseKind.ACCESS_DENIED]: "denied access",
  [CauseKind.FAILED_JOB]: "failed job",
  [CauseKind.REPLICATION_LAG]: "replication lag",
  [CauseKind.CUSTOM]: "user-defined type",
};

export const verdictLabels: Record<Verdict, string> = {
  [Verdict.UNSPECIFIED]: "Unknown",
  [Verdict.INCONCLUSIVE]: "Inconclusive",
  [Verdict.LIKELY]: "Likely",
  [Verdict.CONFIRMED]: "Confirmed",
};

export const changeLabels: Record<ChangeKind, string> = {
  [ChangeKind.UNSPECIFIED]: "Change",
  [ChangeKind.DEPLOY]: "Deploy",
  [ChangeKind.CONFIG]: "Configuration",
  [ChangeKind.FLAG]: "Feature flag",
  [ChangeKind.RESTART]: "Restart",
  [ChangeKind.SCALE]: "Scaling",
  [ChangeKind.EVENT]: "Kubernetes event",
};

export const incidentSeverityLabels: Record<Severity, [Tone, string]> = {
  [Severity.UNSPECIFIED]: ["off", "Unknown"],
  [Severity.INFO]: ["off", "Info"],
  [Severity.WARNING]: ["warn", "Warning"],
  [Severity.CRITICAL]: ["bad", "Critical"],
};

export const messageLabels: Record<IncidentMessageKind, string> = {
  [IncidentMessageKind.UNSPECIFIED]: "Changed",
  [IncidentMessageKind.OPENED]: "Opened",
  [IncidentMessageKind.ESCALATED]: "Escalated",
  [IncidentMessageKind.CAUSE_CHANGED]: "Cause changed",
  [IncidentMessageKind.RESOLVED]: "Resolved",
  [IncidentMessageKind.SPREAD]: "Spread",
  [IncidentMessageKind.LOWERED]: "Lowered",
  [IncidentMessageKind.COHORT_FOUND]: "Cohort found",
  [IncidentMessageKind.SECOND_OPINION]: "Second opinion",
  [IncidentMessageKind.REVERT_UNDONE]: "Revert undone",
};

export const traceLabels: Record<TraceState, [Tone, string]> = {
  [TraceState.UNSPECIFIED]: ["off", "Unknown"],
  [TraceState.OPEN]: ["busy", "Live"],
  [TraceState.COMPLETE]: ["good", "Complete"],
  [TraceState.INCOMPLETE]: ["warn", "Incomplete"],
};

/** Completeness of a trace at decision time. */
export const completenessLabels: Record<Completeness, string> = {
  [Completeness.UNSPECIFIED]: "",
  [Completeness.COMPLETE]: "no spans missing",
  [Completeness.NO_ROOT]: "root span missing",
  [Completeness.NO_PARENT]: "parent spans missing",
  [Completeness.NO_ROOT_NO_PARENT]: "root and parent spans missing",
};

export const nodeLabels: Record<NodeKind, string> = {
  [NodeKind.UNSPECIFIED]: "node",
  [NodeKind.SERVICE]: "service",
  [NodeKind.DATABASE]: "database",
  [NodeKind.QUEUE]: "queue",
  [NodeKind.EXTERNAL]: "external",
};

export const nodeIcons: Record<NodeKind, IconName> = {
  [NodeKind.UNSPECIFIED]: "service",
  [NodeKind.SERVICE]: "service",
  [NodeKind.DATABASE]: "database",
  [NodeKind.QUEUE]: "queue",
  [NodeKind.EXTERNAL]: "external",
};

export const findingLabels: Record<FindingKind, string> = {
  [FindingKind.UNSPECIFIED]: "Unknown issue",
  [FindingKind.ORPHAN]: "Missing parent",
  [FindingKind.SEVERAL_ROOTS]: "Multiple roots",
  [FindingKind.CYCLE]: "Cycle",
  [FindingKind.STARTS_BEFORE_PARENT]: "Starts before its parent",
  [FindingKind.NEGATIVE_DURATION]: "Negative duration",
  [FindingKind.MISSING_START]: "No start time",
  [FindingKind.MISSING_END]: "No end time",
  [FindingKind.MISSING_LINKED_TRACE]: "Missing linked trace",
};

export const signalLabels: Record<Signal, string> = {
  [Signal.UNSPECIFIED]: "Unknown",
  [Signal.TRACES]: "Spans",
  [Signal.LOGS]: "Log records",
  [Signal.METRICS]: "Metric points",
};

/** Returns the tone and short name of an OTLP severity number. */
export function severity(number: number): [Tone, string] {
  if (number >= 21) return ["bad", "FATAL"];
  if (number >= 17) return ["bad", "ERROR"];
  if (number >= 13) return ["warn", "WARN"];
  if (number >= 9) return ["off", "INFO"];
  if (number >= 5) return ["off", "DEBUG"];
  return ["off", number >= 1 ? "TRACE" : "–"];
}

/** "1 span", "3 spans". */
export function pluralize(n: number, singular: string, plural = `${singular}s`): string {
  return `${formatCount(n)} ${n === 1 ? singular : plural}`;
}
