// Creates the schema, 60 products and the search index.
const fs = require("node:fs");
const { setTimeout } = require("node:timers/promises");
const { bootstrap, JobQueueService, RequestContextService, SearchService, TransactionalConnection } = require("@vendure/core");
const { populate } = require("@vendure/core/cli");
const config = require("../config");

const MATERIALS = ["oak", "pine", "steel", "glass", "walnut", "bamboo"];
const TYPES = ["chair", "table", "shelf", "lamp", "desk", "bench", "stool", "cabinet", "mirror", "tray"];
const HEADER = "name,slug,description,assets,facets,optionGroups,optionValues,sku,price,taxCategory,variantAssets,variantFacets,trackInventory";

async function main() {
  const rows = MATERIALS.flatMap((m) => TYPES.map((t) => `${m} ${t},${m}-${t},Made of ${m},,,,,${m}-${t},49,standard,,,false`));
  fs.writeFileSync("/tmp/products.csv", [HEADER, ...rows].join("\n"));

  const data = {
    defaultLanguage: "en",
    defaultZone: "Europe",
    countries: [{ name: "Austria", code: "AT", zone: "Europe" }],
    taxRates: [{ name: "standard", percentage: 20 }],
    shippingMethods: [{ name: "Parcel", price: 500 }],
    paymentMethods: [],
    collections: [],
  };
  config.dbConnectionOptions.synchronize = true;
  const app = await populate(() => bootstrap(config), data, "/tmp/products.csv");

  await app.get(SearchService).reindex(await app.get(RequestContextService).create({ apiType: "admin" }));
  await app.get(JobQueueService).start();

  const db = app.get(TransactionalConnection).rawConnection;
  while ((await db.query("SELECT 1 FROM search_index_item")).length < rows.length) await setTimeout(500);
  process.exit();
}

main();
