const Redis = require("ioredis");
const { Pool } = require("pg");
const { log } = require("./service");
const settings = require("./settings");

const timeoutMs = Number(process.env.STORE_TIMEOUT_MS ?? 15_000);

const pool = new Pool({ connectionString: process.env.DATABASE_URL, max: 5, connectionTimeoutMillis: timeoutMs });
pool.on("error", (err) => log.error({ err }, "database connection failed"));

const leaked = [];
const db = {
  async query(text, values) {
    const { leakConnectionRatio = 0 } = settings();
    if (!leakConnectionRatio) for (const client of leaked.splice(0)) client.release();
    if (Math.random() >= leakConnectionRatio) return pool.query(text, values);
    const client = await pool.connect();
    leaked.push(client);
    return client.query(text, values);
  },
};

const cache = new Redis(process.env.REDIS_URL, { commandTimeout: timeoutMs });
cache.on("error", (err) => log.error({ err }, "cache connection failed"));

module.exports = { cache, db };
