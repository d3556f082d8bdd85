// The auto-instrumentation, without a span for each middleware and a second span for each query.
const { getNodeAutoInstrumentations } = require("@opentelemetry/auto-instrumentations-node");
const { NodeSDK } = require("@opentelemetry/sdk-node");

new NodeSDK({
  instrumentations: getNodeAutoInstrumentations({
    "@opentelemetry/instrumentation-knex": { enabled: false },
    "@opentelemetry/instrumentation-koa": { ignoreLayersType: ["middleware"] },
  }),
}).start();
