// Display labels for control flow analysis.

import {
  ControlPattern,
  ControlState,
  FlowKind,
  type GetControlFlowResponse,
} from "../gen/triflow/assembly/v1/assembly_pb";
import type { Tone } from "./labels";

/** Tone, label and description of each pattern. */
export const patternLabels: Record<ControlPattern, [Tone, string, string]> = {
  [ControlPattern.UNSPECIFIED]: ["off", "Unknown", ""],
  [ControlPattern.LOST_SIGNAL]: ["warn", "Lost signal", "missing parent or broken context propagation"],
  [ControlPattern.LOOP]: ["bad", "Loop", "an operation repeatedly triggers itself"],
  [ControlPattern.CONFLICT]: ["warn", "Conflict", "inconsistent sampling decisions"],
};

export const controlCauseLabels: Record<string, string> = {
  parent_missing: "parent missing",
  context_dropped: "context dropped",
  parent_cycle: "parent cycle",
  request_loop: "request loop",
  message_loop: "message loop",
  recursion: "unbounded recursion",
  own_export: "self-traced exporter",
  sampled_flags: "sampled flag mismatch",
  randomness: "randomness mismatch",
  threshold: "below sampling threshold",
  flag_against_decision: "kept without sampled flag",
  earlier_decision: "conflicts with earlier decision",
  upgraded_drop: "drop upgraded to keep",
  late_error: "error after drop decision",
  provisional_changed: "provisional decision changed",
  reused_trace_id: "trace ID reused",
};

/** States in lifecycle order, with label and description. */
export const stateLabels: [ControlState, string, string][] = [
  [ControlState.CREATE, "Create", "spans received"],
  [ControlState.SAMPLE, "Sample", "decision made"],
  [ControlState.PROPAGATE, "Propagate", "decision applied to all spans"],
  [ControlState.EXPORT, "Export", "written to disk"],
  [ControlState.TERMINATE, "Terminate", "acknowledged upstream"],
];

const flowLabels: Record<FlowKind, string> = {
  [FlowKind.UNSPECIFIED]: "unknown",
  [FlowKind.SYNCHRONOUS]: "synchronous",
  [FlowKind.MESSAGE_QUEUE]: "message queue",
  [FlowKind.BACKGROUND_TASK]: "background task",
  [FlowKind.BATCH]: "batch",
  [FlowKind.DISTRIBUTED]: "distributed",
};

/** Lists flow kinds with span counts. Returns an empty string if the spans are no longer stored. */
export function flowText(flow: Pick<GetControlFlowResponse, "flows">): string {
  return flow.flows.map((f) => `${flowLabels[f.kind]} ${f.spans}×`).join(", ");
}
