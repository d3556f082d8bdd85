// The auto-instrumentation, without spans for each GraphQL field and each middleware.
const { getNodeAutoInstrumentations } = require("@opentelemetry/auto-instrumentations-node");
const { NodeSDK } = require("@opentelemetry/sdk-node");

new NodeSDK({
  instrumentations: getNodeAutoInstrumentations({
    "@opentelemetry/instrumentation-express": { ignoreLayersType: ["middleware"] },
    "@opentelemetry/instrumentation-graphql": { ignoreResolveSpans: true },
    "@opentelemetry/instrumentation-router": { enabled: false },
  }),
}).start();
