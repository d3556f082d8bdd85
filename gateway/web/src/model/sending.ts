// Getting-started commands for sending telemetry.

/** OTLP receiver addresses as host:port. */
export interface Doors {
  grpc: string;
  http: string;
}

export interface Wanted {
  tls: boolean;
  token: boolean;
}

/**
 * Derives client endpoints from listen addresses. A wildcard host becomes the UI's host, and a
 * missing or ephemeral port becomes the OTLP default.
 */
export function doors(grpc: string | undefined, http: string | undefined, pageHost: string): Doors {
  return { grpc: door(grpc, pageHost, "4317"), http: door(http, pageHost, "4318") };
}

function door(listens: string | undefined, pageHost: string, usual: string): string {
  const [, host = "", port = ""] = /^(.*):(\d+)$/.exec(listens ?? "") ?? [];
  const everywhere = ["", "0.0.0.0", "[::]"].includes(host);
  return `${everywhere ? pageHost : host}:${port === "" || port === "0" ? usual : port}`;
}

const scheme = (wanted: Wanted) => (wanted.tls ? "https" : "http");

/** Returns a shell command that configures an OpenTelemetry SDK. */
export function sdkCommand(d: Doors, wanted: Wanted): string {
  const token = wanted.token ? ' OTEL_EXPORTER_OTLP_HEADERS="authorization=Bearer%20TOKEN"' : "";
  return `export OTEL_EXPORTER_OTLP_PROTOCOL=grpc OTEL_EXPORTER_OTLP_ENDPOINT=${scheme(wanted)}://${d.grpc} OTEL_SERVICE_NAME=my-service${token}`;
}

/** Returns a curl command that sends one 20 ms span. traceId and spanId are 32 and 16 hex digits. */
export function spanCommand(d: Doors, wanted: Wanted, startMillis: number, traceId: string, spanId: string): string {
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
  const token = wanted.token ? "-H 'Authorization: Bearer TOKEN' " : "";
  return `curl ${token}-H 'Content-Type: application/json' -d '${body}' ${scheme(wanted)}://${d.http}/v1/traces`;
}
