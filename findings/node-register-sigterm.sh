#!/usr/bin/env bash
# @opentelemetry/auto-instrumentations-node 0.81.2 on Node.js 20: loading the register module installs a
# SIGTERM handler that shuts the SDK down but does not end the process. A server that exits on SIGTERM
# without the module keeps answering requests with it.
# Exits non-zero if the output differs from the expected line below.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
npm install --silent --no-audit --no-fund @opentelemetry/auto-instrumentations-node@0.81.2 @opentelemetry/api@1.9.0
cat >server.js <<'JS'
const server = require("http").createServer((req, res) => res.end("answers"));
server.listen(0, "127.0.0.1", () => process.send(server.address().port));
JS
output=$(node <<'JS'
const { fork } = require("child_process");
const { once } = require("events");
const { setTimeout: sleep } = require("timers/promises");
const env = { ...process.env, OTEL_TRACES_EXPORTER: "none", OTEL_METRICS_EXPORTER: "none", OTEL_LOGS_EXPORTER: "none", OTEL_NODE_RESOURCE_DETECTORS: "none" };

async function afterSigterm(execArgv) {
  const child = fork("server.js", { execArgv, env, silent: true });
  const [port] = await once(child, "message");
  child.kill("SIGTERM");
  await sleep(3000);
  const result = await fetch(`http://127.0.0.1:${port}`).then((r) => r.text(), () => "exited");
  child.kill("SIGKILL");
  return result;
}

(async () => {
  const plain = await afterSigterm([]);
  const instrumented = await afterSigterm(["--require", "@opentelemetry/auto-instrumentations-node/register"]);
  console.log(`plain: ${plain}, instrumented: ${instrumented}`);
})();
JS
)
echo "$output"
[ "$output" = "plain: exited, instrumented: answers" ]
