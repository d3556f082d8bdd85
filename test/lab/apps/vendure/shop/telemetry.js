// The auto-instrumentation, without a span for each middleware and resolver.
const { getNodeAutoInstrumentations } = require("@opentelemetry/auto-instrumentations-node");
const { NodeSDK } = require("@opentelemetry/sdk-node");

new NodeSDK({
  instrumentations: getNodeAutoInstrumentations({
    "@opentelemetry/instrumentation-express": { ignoreLayersType: ["middleware"] },
    "@opentelemetry/instrumentation-graphql": { ignoreResolveSpans: true },
    "@opentelemetry/instrumentation-nestjs-core": { enabled: false },
    "@opentelemetry/instrumentation-router": { enabled: false },
  }),
}).start();
