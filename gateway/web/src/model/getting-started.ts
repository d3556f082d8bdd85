// Getting-started commands for sending telemetry.

/** OTLP receiver addresses as host:port. */
export interface Endpoints {
  grpc: string;
  http: string;
}

export interface SecurityOptions {
  tls: boolean;
  token: boolean;
  /** The tenant to name in a header if there is no token. */
  tenant?: string;
}

/**
 * Derives client endpoints from listen addresses. A wildcard host becomes the UI's host, and a
 * missing or ephemeral port becomes the OTLP default.
 */
export function otlpEndpoints(grpc: string | undefined, http: string | undefined, pageHost: string): Endpoints {
  return { grpc: resolveEndpoint(grpc, pageHost, "4317"), http: resolveEndpoint(http, pageHost, "4318") };
}

function resolveEndpoint(listenAddress: string | undefined, pageHost: string, defaultPort: string): string {
  const [, host = "", port = ""] = /^(.*):(\d+)$/.exec(listenAddress ?? "") ?? [];
  const wildcard = ["", "0.0.0.0", "[::]"].includes(host);
  return `${wildcard ? pageHost : host}:${port === "" || port === "0" ? defaultPort : port}`;
}

const scheme = (security: SecurityOptions) => (security.tls ? "https" : "http");

/** Returns a shell command that configures an OpenTelemetry SDK. */
export function sdkCommand(endpoints: Endpoints, security: SecurityOptions): string {
  const tenant = security.tenant ? ` OTEL_EXPORTER_OTLP_HEADERS=x-scope-orgid=${security.tenant}` : "";
  const header = security.token ? ' OTEL_EXPORTER_OTLP_HEADERS="authorization=Bearer%20TOKEN"' : tenant;
  return `export OTEL_EXPORTER_OTLP_PROTOCOL=grpc OTEL_EXPORTER_OTLP_ENDPOINT=${scheme(security)}://${endpoints.grpc} OTEL_SERVICE_NAME=my-service${header}`;
}

/** Returns a curl command that sends one 20 ms span. traceId and spanId are 32 and 16 hex digits. */
export function spanCommand(
  endpoints: Endpoints,
  security: SecurityOptions,
  startMillis: number,
  traceId: string,
  spanId: string,
): string {
  const nano = (ms: number) => `${Math.round(ms)}000000`;

  const span = {
    traceId,
    spanId,
    name: "hello",
    kind: 2,
    startTimeUnixNano: nano(startMillis),
    endTimeUnixNano: nano(startMillis + 20),
  };

  const resource = { attributes: [{ key: "service.name", value: { stringValue: "my-service" } }] };
  const body = JSON.stringify({ resourceSpans: [{ resource, scopeSpans: [{ spans: [span] }] }] });
  const tenant = security.tenant ? `-H 'X-Scope-OrgID: ${security.tenant}' ` : "";
  const header = security.token ? "-H 'Authorization: Bearer TOKEN' " : tenant;
  return `curl ${header}-H 'Content-Type: application/json' -d '${body}' ${scheme(security)}://${endpoints.http}/v1/traces`;
}
