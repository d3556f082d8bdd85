// Creates the schema, the settings of the shop, the products and the search index.
const { setTimeout } = require("node:timers/promises");
const { bootstrapWorker, Importer, Populator, RequestContextService, SearchService, TransactionalConnection } = require("@vendure/core");
const config = require("../shop/config.js");

const PRODUCTS = 40;
const KINDS = ["lamp", "chair", "table", "shelf"];

const settings = {
  defaultLanguage: "en",
  defaultZone: "Europe",
  countries: [{ name: "Austria", code: "AT", zone: "Europe" }],
  taxRates: [{ name: "Standard", percentage: 20 }],
  shippingMethods: [{ name: "Standard", price: 500 }],
  paymentMethods: [{ name: "Card", handler: { code: "card", arguments: [] } }],
  collections: [],
};

function catalog() {
  const rows = ["name,slug,description,assets,facets,optionGroups,optionValues,sku,price,taxCategory,stockOnHand,trackInventory,variantAssets,variantFacets"];

  for (let n = 1; n <= PRODUCTS; n++) {
    rows.push(`Oak ${KINDS[n % KINDS.length]} ${n},product-${n},Made of oak.,,,,,SKU${n},${20 + n},Standard,100000,true,,`);
  }
  return rows.join("\n");
}

async function main() {
  config.dbConnectionOptions.synchronize = true;
  const worker = await bootstrapWorker(config);
  const { app } = worker;

  await app.get(Populator).populateInitialData(settings);
  const ctx = await app.get(RequestContextService).create({ apiType: "admin" });
  const { errors } = await app.get(Importer).parseAndImport(catalog(), ctx).toPromise();
  if (errors.length > 0) throw new Error(errors.join("\n"));

  await worker.startJobQueue();
  await app.get(SearchService).reindex(ctx);

  const index = app.get(TransactionalConnection).rawConnection.getRepository("SearchIndexItem");
  while ((await index.count()) < PRODUCTS) await setTimeout(1000);
  process.exit(0);
}

main();
