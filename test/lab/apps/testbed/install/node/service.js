// Code shared by the Node.js services. None of them imports OpenTelemetry.
const os = require("node:os");
const express = require("express");
const pino = require("pino");
const { wrap } = require("./handler");
const settings = require("./settings");

// The instrumentation exports every record, so no local copy is needed.
const log = pino(pino.destination(os.devNull));

class UpstreamError extends Error {}

// Calls fetch with the configured timeout and number of retries.
async function send(url, options) {
  const { timeoutMs = 20_000, retries = 0 } = settings();
  for (let attempt = 0; ; attempt++) {
    try {
      const response = await fetch(url, { signal: AbortSignal.timeout(timeoutMs), ...options });
      if (response.status !== 503 || attempt === retries) return response;
      await response.text();
    } catch (err) {
      if (err.name !== "TimeoutError" || attempt === retries) throw err;
    }
  }
}

// Returns the JSON response of another service, or null for status 404.
async function call(url, options) {
  const response = await send(url, options);
  const body = await response.text();
  if (response.status === 404) return null;
  if (!response.ok) throw new UpstreamError(`upstream returned status ${response.status}`);
  return JSON.parse(body);
}

// Serves the routes that addRoutes registers.
function serve(addRoutes) {
  const app = express();
  app.use(express.json());
  addRoutes({
    get: (path, handler) => app.get(path, wrap(handler)),
    post: (path, handler) => app.post(path, wrap(handler)),
  });
  app.use((err, req, res, _next) => {
    log.error({ err }, "request failed");
    res.status(500).json({ error: err.message });
  });
  const server = app.listen(process.env.PORT, process.env.ADDRESS);
  // Closing idle connections would race with the load balancer's next request.
  server.keepAliveTimeout = 0;
}

module.exports = { call, log, serve };
