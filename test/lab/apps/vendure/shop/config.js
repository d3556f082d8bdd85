const { readFileSync } = require("node:fs");
const { DefaultSearchPlugin, PaymentMethodHandler, RedisCachePlugin, TransactionalConnection } = require("@vendure/core");
const { EmailPlugin, FileBasedTemplateLoader, orderConfirmationHandler } = require("@vendure/email-plugin");
const { BullMQJobQueuePlugin } = require("@vendure/job-queue-plugin/package/bullmq");
const log = require("pino")();

const { ADDRESS, PAYMENTS_KEY = "current", PORT, VERSION } = process.env;

// Otherwise a job that cannot be queued ends the process.
process.on("uncaughtException", (err) => log.error(err));

const logger = {
  error: (message, context, stack) => log.error({ context, stack }, message),
  warn: (message, context) => log.warn({ context }, message),
  info: (message, context) => log.info({ context }, message),
  verbose() {},
  debug() {},
};

const card = new PaymentMethodHandler({
  code: "card",
  description: [{ languageCode: "en", value: "Card" }],
  args: {},
  async createPayment(ctx, order, amount) {
    const response = await fetch("http://payments:8080/charges", {
      method: "POST",
      headers: { Authorization: `Bearer ${PAYMENTS_KEY}` },
      body: JSON.stringify({ amount, reference: order.code }),
    });

    const { id, error } = await response.json();
    if (!response.ok) throw new Error(`the payment provider responded with status ${response.status}: ${error}`);
    return { amount, state: "Settled", transactionId: id };
  },
  settlePayment: () => ({ success: true }),
});

// Versions 2.4.0 and 2.5.0 each have a bug.
class PriceStrategy {
  init(injector) {
    this.connection = injector.get(TransactionalConnection);
  }

  async calculateUnitPrice(ctx, variant) {
    let price = variant.listPrice;

    if (VERSION === "2.4.0") price -= variant.customFields.discounts.at(0);
    if (VERSION === "2.5.0") await this.connection.rawConnection.createQueryRunner().query("SELECT id FROM promotion");
    return { price, priceIncludesTax: variant.listPriceIncludesTax };
  }
}

module.exports = {
  apiOptions: { hostname: ADDRESS, port: PORT, trustProxy: 1 },
  authOptions: { tokenMethod: "bearer", superadminCredentials: { identifier: "admin", password: "example-password" } },
  dbConnectionOptions: {
    type: "mysql",
    connectorPackage: "mysql2",
    host: "db",
    username: "vendure",
    password: "vendure",
    database: "vendure",
    poolSize: 8,
    extra: { serverPublicKey: readFileSync("/srv/data/db/public_key.pem", "utf8") },
  },
  logger,
  orderOptions: { orderItemPriceCalculationStrategy: new PriceStrategy() },
  paymentOptions: { paymentMethodHandlers: [card] },
  plugins: [
    BullMQJobQueuePlugin.init({ connection: { host: "queue", port: 6379, maxRetriesPerRequest: null } }),
    RedisCachePlugin.init({ redisOptions: { host: "cache" } }),
    DefaultSearchPlugin.init({}),
    EmailPlugin.init({
      handlers: [orderConfirmationHandler],
      templateLoader: new FileBasedTemplateLoader("/srv/opt/node_modules/@vendure/email-plugin/templates"),
      globalTemplateVars: { fromAddress: "shop@example.com" },
      transport: { type: "smtp", host: "smtp", port: 25 },
    }),
  ],
};
