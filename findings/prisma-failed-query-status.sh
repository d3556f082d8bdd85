#!/usr/bin/env bash
# @prisma/instrumentation 7.10.1 with @prisma/adapter-pg 7.10.1: when a query fails because the database is
# unreachable, no span has an error status or an exception event, although the call throws. The client span
# has no server.address either. A trace of a database outage looks like a successful query.
# Exits non-zero if the output differs from the expected lines below.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
npm install --silent --no-audit --no-fund --ignore-scripts prisma@7.10.1 @prisma/client@7.10.1 @prisma/adapter-pg@7.10.1 \
	@prisma/instrumentation@7.10.1 @opentelemetry/api@1.9.1 @opentelemetry/sdk-trace-node@2.12.2
cat >schema.prisma <<'PRISMA'
generator client {
  provider = "prisma-client-js"
}
datasource db {
  provider = "postgresql"
}
model Item {
  id Int @id
}
PRISMA
# Generating the client does not use the schema engine, which would be downloaded otherwise.
PRISMA_SCHEMA_ENGINE_BINARY=/bin/true CHECKPOINT_DISABLE=1 npx prisma generate >/dev/null 2>&1
output=$(node <<'JS'
const { NodeTracerProvider, SimpleSpanProcessor, InMemorySpanExporter } = require("@opentelemetry/sdk-trace-node");
const { PrismaInstrumentation } = require("@prisma/instrumentation");
const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
provider.register();
new PrismaInstrumentation().setTracerProvider(provider);
const { PrismaClient } = require("@prisma/client");
const { PrismaPg } = require("@prisma/adapter-pg");

(async () => {
  const client = new PrismaClient({ adapter: new PrismaPg({ connectionString: "postgresql://postgres@127.0.0.1:1/postgres" }) });
  await client.item.findUnique({ where: { id: 1 } }).catch((error) => console.log(`throws ${error.name}`));
  await provider.forceFlush();
  for (const span of exporter.getFinishedSpans().filter((span) => /db_query|operation/.test(span.name))) {
    console.log(`${span.name}: status ${span.status.code}, ${span.events.length} events, server.address ${span.attributes["server.address"]}`);
  }
  await client.$disconnect();
})();
JS
)
echo "$output"
[ "$output" = "throws PrismaClientKnownRequestError
prisma:client:db_query: status 0, 0 events, server.address undefined
prisma:client:operation: status 0, 0 events, server.address undefined" ]
