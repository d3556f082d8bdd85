const { bootstrapWorker } = require("@vendure/core");

bootstrapWorker(require("./config"))
  .then((worker) => worker.startJobQueue())
  .then((worker) => worker.startHealthCheckServer({ hostname: process.env.ADDRESS, port: 3020 }));
