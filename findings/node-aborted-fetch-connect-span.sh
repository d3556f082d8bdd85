#!/usr/bin/env bash
# @opentelemetry/instrumentation-net 0.67.0 on Node.js 20: when a fetch on a reused connection is
# aborted, the client reconnects in the context of the request that first opened the connection. The
# new tcp.connect span joins that unrelated, finished trace, however old it is.
# Exits non-zero if the output differs from the expected line below.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
npm install --silent --no-audit --no-fund @opentelemetry/instrumentation-net@0.67.0 @opentelemetry/sdk-trace-node@2.12.2
output=$(node <<'JS'
const { NodeTracerProvider, SimpleSpanProcessor, InMemorySpanExporter } = require("@opentelemetry/sdk-trace-node");
const { NetInstrumentation } = require("@opentelemetry/instrumentation-net");
const { setTimeout: sleep } = require("timers/promises");
const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
provider.register();
new NetInstrumentation();
require("net");

const controller = new AbortController();
const server = require("http").createServer((req, res) => (req.url === "/first" ? res.end() : controller.abort()));
server.listen(0, "127.0.0.1", async () => {
  const names = {};
  for (const name of ["first", "aborted"]) {
    await provider.getTracer("test").startActiveSpan(name, async (span) => {
      names[span.spanContext().traceId] = name;
      const url = `http://127.0.0.1:${server.address().port}/${name}`;
      await fetch(url, { signal: controller.signal }).then((r) => r.text(), () => {});
      span.end();
    });
    await sleep(500);
  }
  console.log(exporter.getFinishedSpans().map((s) => `${s.name} in ${names[s.spanContext().traceId]}`).join(", "));
  process.exit();
});
JS
)
echo "$output"
[ "$output" = "tcp.connect in first, first in first, aborted in aborted, tcp.connect in first" ]
