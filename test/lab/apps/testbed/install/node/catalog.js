const { serve } = require("./service");
const { cache, db } = require("./stores");

serve((app) => {
  app.get("/products/:id", async (req, res) => {
    const [views, { rows }] = await Promise.all([
      cache.incr(`views:${req.params.id}`),
      db.query("SELECT id, price FROM products WHERE id = $1", [req.params.id]),
    ]);
    res.status(rows.length ? 200 : 404).json({ ...rows[0], views });
  });
});
