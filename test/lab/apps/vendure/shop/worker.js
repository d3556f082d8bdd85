const { bootstrapWorker } = require("@vendure/core");

async function main() {
  const worker = await bootstrapWorker(require("./config.js"));
  await worker.startJobQueue();
  await worker.startHealthCheckServer({ hostname: process.env.ADDRESS, port: process.env.PORT });
}

main();
