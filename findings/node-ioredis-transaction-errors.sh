#!/usr/bin/env bash
# @opentelemetry/instrumentation-ioredis 0.48.0 with ioredis 5.6.1: a transaction that cannot be sent has one failed
# CLIENT span for each command, including MULTI and EXEC. They are siblings, and nothing marks them as one operation.
# The application sees one error, and a count of spans gives four.
# Exits non-zero if the output differs from the expected lines below.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
npm install --prefix . --silent --no-audit --no-fund @opentelemetry/instrumentation-ioredis@0.48.0 @opentelemetry/sdk-trace-node@2.12.2 ioredis@5.6.1
output=$(node <<'JS'
const { NodeTracerProvider, SimpleSpanProcessor, InMemorySpanExporter } = require("@opentelemetry/sdk-trace-node");
const { IORedisInstrumentation } = require("@opentelemetry/instrumentation-ioredis");
const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
provider.register();
new IORedisInstrumentation();

const redis = new (require("ioredis"))({ path: "absent.sock", maxRetriesPerRequest: 1 });
redis.on("error", () => {});

provider.getTracer("example").startActiveSpan("request", async (request) => {
  await redis.multi().set("item", "1").sadd("tags", "item").exec().catch((error) => console.log(error.name));
  await provider.forceFlush();
  for (const span of exporter.getFinishedSpans()) {
    const isChild = span.parentSpanContext?.spanId === request.spanContext().spanId;
    if (isChild) console.log(`${span.name}: status ${span.status.code}, batch size ${span.attributes["db.operation.batch.size"]}`);
  }
  redis.disconnect();
});
JS
)
echo "$output"
[ "$output" = "MaxRetriesPerRequestError
multi: status 2, batch size undefined
set: status 2, batch size undefined
sadd: status 2, batch size undefined
exec: status 2, batch size undefined" ]
