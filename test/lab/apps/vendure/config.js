const { DefaultSearchPlugin, RedisCachePlugin } = require("@vendure/core");
const { BullMQJobQueuePlugin } = require("@vendure/job-queue-plugin/package/bullmq");
const log = require("pino")({ level: process.env.LOG_LEVEL ?? "error" });

const logAt = (level) => (message, context, stack) => log[level]({ context, stack }, message);

module.exports = {
  apiOptions: { hostname: process.env.ADDRESS, port: 3000, shopListQueryLimit: Number(process.env.LIST_LIMIT ?? 100) },
  authOptions: { tokenMethod: "bearer", superadminCredentials: { identifier: "admin", password: "lab-password" } },
  dbConnectionOptions: { type: "postgres", host: "db", username: "vendure", database: "vendure" },
  defaultChannelToken: "web",
  entityOptions: { channelCacheTtl: 10000 },
  logger: { error: logAt("error"), warn: logAt("warn"), info: logAt("info"), verbose: logAt("debug"), debug: logAt("trace") },
  paymentOptions: { paymentMethodHandlers: [] },
  plugins: [
    BullMQJobQueuePlugin.init({ connection: { host: "queue", port: 6379, maxRetriesPerRequest: null } }),
    DefaultSearchPlugin.init({}),
    RedisCachePlugin.init({ redisOptions: { host: "cache", port: 6379 } }),
  ],
};
