module.exports = ({ env }) => ({
  host: env("ADDRESS"),
  port: env.int("PORT", 1337),
  app: { keys: ["app-key"] },
  dirs: { public: "/srv/data/public" },
  logger: { updates: { enabled: false } },
});
