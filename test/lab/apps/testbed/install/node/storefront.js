const { call, serve } = require("./service");

const { CATALOG_URL, ORDERS_URL } = process.env;

serve((app) => {
  app.get("/products/:id", async (req, res) => {
    const product = await call(`${CATALOG_URL}/products/${req.params.id}`);
    res.status(product ? 200 : 404).json(product);
  });

  app.post("/checkout", async (req, res) => {
    const { price } = await call(`${CATALOG_URL}/products/${req.body.product}`);
    const order = await call(`${ORDERS_URL}/orders`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ price, card: req.body.card }),
    });
    res.json(order);
  });

  app.get("/report", async (req, res) => {
    const report = await call(`${ORDERS_URL}/report`);
    const bestseller = await call(`${CATALOG_URL}/products/1`);
    res.json({ report, bestseller });
  });

  // Unlike AbortSignal.timeout, an AbortController leaves the status of the client span unset.
  app.get("/tracking", async (req, res) => {
    const controller = new AbortController();
    setTimeout(() => controller.abort(), 2000);
    res.json(await call(`${ORDERS_URL}/tracking`, { signal: controller.signal }));
  });
});
