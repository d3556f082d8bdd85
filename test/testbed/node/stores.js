const Redis = require("ioredis");
const { Pool } = require("pg");
const { log } = require("./service");

const db = new Pool({ connectionString: process.env.DATABASE_URL, max: 5, connectionTimeoutMillis: 15_000 });
db.on("error", (err) => log.error({ err }, "database connection failed"));

const cache = new Redis(process.env.REDIS_URL, { commandTimeout: 15_000 });
cache.on("error", (err) => log.error({ err }, "cache connection failed"));

module.exports = { cache, db };
