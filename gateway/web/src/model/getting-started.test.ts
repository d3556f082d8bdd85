import { expect, test } from "vitest";
import { otlpEndpoints, sdkCommand, spanCommand } from "./getting-started";

test.each([
  ["an explicit address", "10.0.0.7:14317", "10.0.0.7:14317"],
  ["an empty host", ":14317", "shop.example:14317"],
  ["the IPv4 wildcard", "0.0.0.0:4317", "shop.example:4317"],
  ["the IPv6 wildcard", "[::]:4317", "shop.example:4317"],
  ["an ephemeral port", "127.0.0.1:0", "127.0.0.1:4317"],
  ["a missing setting", undefined, "shop.example:4317"],
])("resolves the endpoint for %s", (_, listenAddress, to) => {
  expect(otlpEndpoints(listenAddress, undefined, "shop.example")).toEqual({ grpc: to, http: "shop.example:4318" });
});

const insecure = { tls: false, token: false };

test("generates valid SDK and curl commands", () => {
  const to = otlpEndpoints(undefined, undefined, "host");
  expect(sdkCommand(to, insecure)).toContain("OTEL_EXPORTER_OTLP_ENDPOINT=http://host:4317 ");
  const command = spanCommand(to, insecure, 1_760_000_000_000, "0a".repeat(16), "0b".repeat(8));
  const [, body = ""] = /-d '(.*)' http:\/\/host:4318\/v1\/traces$/.exec(command) ?? [];
  const span = JSON.parse(body).resourceSpans[0].scopeSpans[0].spans[0];
  expect([span.traceId.length, span.spanId.length, span.endTimeUnixNano]).toEqual([32, 16, "1760000000020000000"]);
});

test("commands use TLS and a token when required", () => {
  const to = otlpEndpoints(undefined, undefined, "host");
  const secure = { tls: true, token: true };
  expect(sdkCommand(to, secure)).toMatch(/https:\/\/host:4317 .*authorization=Bearer%20TOKEN/);
  expect(spanCommand(to, secure, 0, "", "")).toMatch(/Authorization: Bearer TOKEN.* https:\/\/host:4318/);
});
