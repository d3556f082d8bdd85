const { call, log, serve } = require("./service");
const { cache, db } = require("./stores");

serve((app) => {
  app.post("/orders", async (req, res) => {
    await call(`${process.env.PAYMENTS_URL}/charges?${new URLSearchParams(req.body)}`, { method: "POST" });
    const { rows } = await db.query("INSERT INTO orders (price) VALUES ($1) RETURNING id", [req.body.price]);
    log.info({ order: rows[0].id }, "order placed");
    res.json(rows[0]);
  });

  // A slow query, followed at once by a fast call.
  app.get("/report", async (req, res) => {
    const { rows } = await db.query("SELECT count(*), pg_sleep(0.05) FROM orders");
    await cache.set("orders", rows[0].count);
    res.json(rows[0]);
  });

  // Never responds, so the caller always times out.
  app.get("/tracking", () => {});
});
