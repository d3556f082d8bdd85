// Same-origin Connect clients, one per API service. The sampling clients are in sampling.ts so that
// they load lazily with the Sampling page.

import { Code, ConnectError, createClient } from "@connectrpc/connect";
import { createConnectTransport } from "@connectrpc/connect-web";
import { tenantHeader, withSession } from "./auth";
import { AnomalyService } from "./gen/triflow/anomaly/v1/anomaly_pb";
import { AssemblyService } from "./gen/triflow/assembly/v1/assembly_pb";
import { DiagnosisService } from "./gen/triflow/diagnosis/v1/diagnosis_pb";
import { DiskService } from "./gen/triflow/gateway/v1/disk_pb";
import { CallerService, ConfigService, LiveService } from "./gen/triflow/gateway/v1/gateway_pb";
import { MemoryService } from "./gen/triflow/gateway/v1/memory_pb";
import { IngestionService } from "./gen/triflow/ingestion/v1/ingestion_pb";
import { LogsService } from "./gen/triflow/logs/v1/logs_pb";
import { RemediationService } from "./gen/triflow/remediation/v1/remediation_pb";
import { type ErrorInfo, errorInfoOf, violationsOf } from "./model/error-details";

// Binary encoding: in JSON a 10,000-span trace is three times larger and 64-bit timestamps become
// strings.
export const transport = createConnectTransport({ baseUrl: "/", useBinaryFormat: true, interceptors: [withSession] });

export const ingestion = createClient(IngestionService, transport);
export const assembly = createClient(AssemblyService, transport);
export const logs = createClient(LogsService, transport);
export const anomaly = createClient(AnomalyService, transport);
export const diagnosis = createClient(DiagnosisService, transport);
export const remediation = createClient(RemediationService, transport);
export const config = createClient(ConfigService, transport);
export const disk = createClient(DiskService, transport);
export const memory = createClient(MemoryService, transport);
export const live = createClient(LiveService, transport);
export const caller = createClient(CallerService, transport);

/** Fetches JSON from the Tempo or Prometheus API. Empty parameters are omitted. */
export async function getJson<T>(path: string, parameters: Record<string, string> = {}): Promise<T> {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value));
  const response = await fetch(`${path}?${query}`, { headers: tenantHeader(), signal: AbortSignal.timeout(60_000) });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

/** A failed RPC, prepared for display. */
export interface ApiError {
  /** The status code name, such as "not found". */
  code: string;
  /** The message of the google.rpc.Status. */
  message: string;
  /** Field violations from google.rpc.BadRequest. */
  fields: { field: string; description: string }[];
  /** The reason and the metadata from google.rpc.ErrorInfo. */
  info?: ErrorInfo;
  /** Whether a retry may succeed. */
  retryable: boolean;
}

const retryableCodes = new Set([Code.Unavailable, Code.DeadlineExceeded, Code.Aborted, Code.ResourceExhausted]);

/** Converts any thrown value to an ApiError. */
export function toApiError(caught: unknown): ApiError {
  const err = ConnectError.from(caught);
  if (err.code === Code.Unknown && err.cause instanceof TypeError) {
    return {
      code: "connection failed",
      message: "Cannot reach Triflow. Check that it is running.",
      fields: [],
      retryable: true,
    };
  }

  return {
    code: (Code[err.code] ?? "Unknown").replace(/(?<=[a-z])[A-Z]/g, (c) => ` ${c}`).toLowerCase(),
    message: err.rawMessage || "no error message",
    fields: violationsOf(err),
    info: errorInfoOf(err),
    retryable: retryableCodes.has(err.code),
  };
}

export function isNotFound(p: ApiError): boolean {
  return p.code === "not found";
}
