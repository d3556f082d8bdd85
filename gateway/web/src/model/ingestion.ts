// Display labels for the ingestion API.

import {
  BreakerState,
  FaultClass,
  FlowDirection,
  FlowEffect,
  FlowRole,
  FlowTransform,
  FlowType,
} from "../gen/triflow/ingestion/v1/ingestion_pb";
import type { Tone } from "./labels";

/** Descriptions of rejection reasons: per item first, then per request. */
export const rejectionLabels: Record<string, string> = {
  trace_id: "Trace ID is not 16 bytes or is all zeros",
  span_id: "Span ID is not 8 bytes or is all zeros",
  parent_id: "Parent span ID is not 8 bytes",
  utf8: "String contains invalid UTF-8 that cannot be sanitized",
  depth: "Maximum nesting depth exceeded",
  count: "Maximum list length exceeded",
  buckets: "Histogram buckets do not match the bounds or count",
  value: "Invalid field value",
  time: "Invalid timestamp",
  malformed: "Malformed request",
  too_large: "Decompressed request exceeds the size limit",
  unsupported: "Unsupported path, method, content type or encoding",
  rate: "Tenant rate limit exceeded (retryable)",
  overload: "Memory limit reached (retryable)",
  full: "WAL is full (retryable)",
  disk_full: "Disk is full (retryable)",
  draining: "Server was shutting down (retryable)",
  not_stored: "WAL write failed (retryable)",
  deadline: "Client deadline exceeded",
  canceled: "Canceled by the client",
  internal: "Internal error; see the server logs",
  unauthenticated: "Missing or invalid token",
  tenant_limit: "Too many tenants",
  forbidden: "Token is not authorized to write to this tenant",
};

export const breakerLabels: Record<BreakerState, [Tone, string]> = {
  [BreakerState.UNSPECIFIED]: ["off", "Unknown"],
  [BreakerState.CLOSED]: ["good", "Closed"],
  [BreakerState.OPEN]: ["bad", "Open"],
  [BreakerState.HALF_OPEN]: ["warn", "Half-open"],
};

export const faultLabels: Record<FaultClass, [Tone, string, string]> = {
  [FaultClass.UNSPECIFIED]: ["off", "Unknown", ""],
  [FaultClass.CRASH]: ["bad", "Crash", "endpoint stopped responding"],
  [FaultClass.OMISSION]: ["warn", "Omission", "missing, duplicate or out-of-order data"],
  [FaultClass.TIMING]: ["warn", "Timing", "late response"],
  [FaultClass.RESPONSE]: ["warn", "Response", "invalid response or batch"],
  [FaultClass.BYZANTINE]: ["bad", "Byzantine", "conflicting attestations"],
};

export const roleLabels: Record<FlowRole, string> = {
  [FlowRole.UNSPECIFIED]: "node",
  [FlowRole.PRODUCER]: "producer",
  [FlowRole.STAGE]: "stage",
  [FlowRole.SINK]: "sink",
};

export const typeLabels: Record<FlowType, string> = {
  [FlowType.UNSPECIFIED]: "items",
  [FlowType.SPAN]: "spans",
  [FlowType.METRIC]: "metric points",
  [FlowType.LOG]: "log records",
  [FlowType.EVENT]: "events",
  [FlowType.LINK]: "links",
};

export const transformLabels: Record<FlowTransform, string> = {
  [FlowTransform.UNSPECIFIED]: "unchanged",
  [FlowTransform.FILTER]: "filter",
  [FlowTransform.AGGREGATE]: "aggregate",
  [FlowTransform.ENRICH]: "enrich",
  [FlowTransform.SAMPLE]: "sample",
  [FlowTransform.BATCH]: "batch",
};

export const effectLabels: Record<FlowEffect, string> = {
  [FlowEffect.UNSPECIFIED]: "unknown",
  [FlowEffect.LOSSLESS]: "lossless",
  [FlowEffect.LOSSY]: "lossy",
  [FlowEffect.ENRICHING]: "enriching",
};

export const flowDirectionLabels: Record<FlowDirection, [string, string]> = {
  [FlowDirection.UNSPECIFIED]: ["unknown", ""],
  [FlowDirection.FORWARD]: ["forward", "application to backend"],
  [FlowDirection.REVERSE]: ["reverse", "configuration to application"],
  [FlowDirection.LATERAL]: ["lateral", "collector to collector"],
};
