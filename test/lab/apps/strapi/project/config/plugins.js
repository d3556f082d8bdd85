const { createHmac } = require("node:crypto");
const { uid } = require("../../seed/strapi-key.json");

module.exports = ({ env }) => ({
  "users-permissions": { config: { jwtSecret: env("JWT_SECRET", "jwt-secret") } },
  meilisearch: {
    config: {
      host: "http://search:7700",
      // Meilisearch derives each API key from its UID and the master key.
      apiKey: createHmac("sha256", env("MEILI_MASTER_KEY")).update(uid).digest("hex"),
      offer: { settings: { filterableAttributes: ["city"] } },
    },
  },
  redis: { config: { connections: { default: { connection: { host: "cache", port: 6379 } } } } },
  "rest-cache": {
    config: {
      provider: { name: "redis", options: { connection: "default" } },
      // The Redis provider reads maxAge as seconds.
      strategy: { maxAge: 60, contentTypes: ["api::restaurant.restaurant"], clearRelatedCache: false },
    },
  },
});
