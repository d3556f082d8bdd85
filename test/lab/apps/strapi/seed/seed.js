// Creates the content, the permissions, a member, an API token and the search index.
const { createHmac } = require("node:crypto");
const { createStrapi } = require("@strapi/strapi");

const CITIES = ["Lisbon", "Lyon", "Porto", "Turin"];
const DISHES = ["pasta", "soup", "salad", "fish", "cake"];

async function createContent(strapi) {
  for (let i = 0; i < 20; i++) {
    const data = { name: `Bistro ${i}`, city: CITIES[i % CITIES.length], description: `Known for its ${DISHES[i % DISHES.length]}.` };
    await strapi.documents("api::restaurant.restaurant").create({ data });
  }

  for (let i = 0; i < 100; i++) {
    const data = { title: `Lunch with ${DISHES[i % DISHES.length]}`, city: CITIES[i % CITIES.length], code: String(i) };
    await strapi.documents("api::offer.offer").create({ data });
  }

  await strapi.db.connection.raw(`
    INSERT INTO reviews (document_id, text, rating, created_at, updated_at, published_at)
      SELECT left(md5(i::text), 24), 'A pleasant evening.', i % 5 + 1, now(), now(), now() FROM generate_series(1, 1000) i;
    INSERT INTO reviews_restaurant_lnk (review_id, restaurant_id) SELECT id, id % 20 + 1 FROM reviews`);
}

async function grant(strapi, type, actions) {
  const role = await strapi.db.query("plugin::users-permissions.role").findOne({ where: { type } });
  for (const action of actions) {
    await strapi.db.query("plugin::users-permissions.permission").create({ data: { action, role: role.id } });
  }
  return role;
}

async function createAccounts(strapi) {
  const read = ["api::restaurant.restaurant.find", "api::restaurant.restaurant.findOne", "api::review.review.find"];
  await grant(strapi, "public", read);
  const role = await grant(strapi, "authenticated", [...read, "api::review.review.create"]);

  const member = { username: "member", email: "member@example.com", password: "password", provider: "local", confirmed: true, role: role.id };
  await strapi.service("plugin::users-permissions.user").add(member);

  const accessKey = createHmac("sha512", strapi.config.get("admin.apiToken.salt")).update("partner-token").digest("hex");
  await strapi.db.query("admin::api-token").create({ data: { name: "partner", type: "full-access", accessKey } });
}

async function main() {
  const strapi = await createStrapi().load();
  await createContent(strapi);
  await createAccounts(strapi);
  await strapi.service("plugin::meilisearch.meilisearch").addContentTypeInMeiliSearch({ contentType: "api::offer.offer" });
  process.exit(0);
}

main();
