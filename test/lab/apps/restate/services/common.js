// The database pool and the HTTP/2 endpoint of a service.
const http2 = require("node:http2");
const { trace } = require("@opentelemetry/api");
const { createEndpointHandler } = require("@restatedev/restate-sdk");
const { openTelemetryHook } = require("@restatedev/restate-sdk-opentelemetry");
const { Pool } = require("pg");

/** Selects the release. The events in app.yaml deploy the defective releases. */
exports.VERSION = process.env.VERSION;

exports.pool = new Pool({ max: 4, connectionTimeoutMillis: 5000, idleTimeoutMillis: 300_000 });
exports.pool.on("error", console.error);

exports.hooks = [openTelemetryHook({ tracer: trace.getTracer("restate") })];

/** @param {import("@restatedev/restate-sdk").ServiceDefinition<string, unknown>} service */
exports.serve = (service) =>
  http2.createServer(createEndpointHandler({ services: [service] })).listen(Number(process.env.PORT), process.env.ADDRESS);

// The auto-instrumentation flushes on SIGTERM, but does not exit.
process.on("SIGTERM", () => setTimeout(() => process.exit(), 500));
