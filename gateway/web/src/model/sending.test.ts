import { expect, test } from "vitest";
import { doors, sdkCommand, spanCommand } from "./sending";

test.each([
  ["an explicit address", "10.0.0.7:14317", "10.0.0.7:14317"],
  ["an empty host", ":14317", "shop.example:14317"],
  ["the IPv4 wildcard", "0.0.0.0:4317", "shop.example:4317"],
  ["the IPv6 wildcard", "[::]:4317", "shop.example:4317"],
  ["an ephemeral port", "127.0.0.1:0", "127.0.0.1:4317"],
  ["a missing setting", undefined, "shop.example:4317"],
])("resolves the endpoint for %s", (_, listens, to) => {
  expect(doors(listens, undefined, "shop.example")).toEqual({ grpc: to, http: "shop.example:4318" });
});

const open = { tls: false, token: false };

test("generates valid SDK and curl commands", () => {
  const to = doors(undefined, undefined, "host");
  expect(sdkCommand(to, open)).toContain("OTEL_EXPORTER_OTLP_ENDPOINT=http://host:4317 ");
  const command = spanCommand(to, open, 1_760_000_000_000, "0a".repeat(16), "0b".repeat(8));
  const [, body = ""] = /-d '(.*)' http:\/\/host:4318\/v1\/traces$/.exec(command) ?? [];
  const span = JSON.parse(body).resourceSpans[0].scopeSpans[0].spans[0];
  expect([span.traceId.length, span.spanId.length, span.endTimeUnixNano]).toEqual([32, 16, "1760000000020000000"]);
});

test("commands use TLS and a token when required", () => {
  const to = doors(undefined, undefined, "host");
  const guarded = { tls: true, token: true };
  expect(sdkCommand(to, guarded)).toMatch(/https:\/\/host:4317 .*authorization=Bearer%20TOKEN/);
  expect(spanCommand(to, guarded, 0, "", "")).toMatch(/Authorization: Bearer TOKEN.* https:\/\/host:4318/);
});
