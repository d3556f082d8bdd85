import { hmac } from "k6/crypto";
import http from "k6/http";
import { eventually, mix, pick, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

const CITIES = ["Lisbon", "Lyon", "Porto", "Turin"];
const DISHES = ["pasta", "soup", "salad", "fish", "cake"];
const MENU = "Soup of the day, 6 euros\n".repeat(200);
const SEARCH_KEY = hmac("sha256", "meilisearch-master-key", JSON.parse(open("/srv/app/seed/website-key.json")).uid, "hex");

const bearer = (token) => ({ Authorization: `Bearer ${token}` });
const partner = bearer("partner-token");
const api = (method, path, params) => request(method, `http://guide/api/${path}`, params);
const search = (json) => request("POST", "http://guide/indexes/offer/search", { json, headers: bearer(SEARCH_KEY) }).json("hits");

export function setup() {
  return {
    member: bearer(api("POST", "auth/local", { json: { identifier: "member", password: "password" } }).json("jwt")),
    restaurants: api("GET", "restaurants").json("data").map((restaurant) => restaurant.documentId),
  };
}

function publishOffer() {
  const code = String(Math.floor(1e11 + Math.random() * 9e11));
  const data = { title: `Dinner with ${pick(DISHES)}`, city: pick(CITIES), code };
  api("POST", "offers", { json: { data }, headers: partner });
  eventually("the search index", () => search({ q: `"${code}"` }).length > 0);
}

function writeReview({ member, restaurants }) {
  const data = { text: `Good ${pick(DISHES)}.`, rating: pick([3, 4, 5]), restaurant: pick(restaurants) };
  api("POST", "reviews", { json: { data }, headers: member });
}

export default mix({
  list_restaurants: [12, () => api("GET", `restaurants?filters[city]=${pick(CITIES)}`)],
  view_restaurant: [12, ({ restaurants }) => api("GET", `restaurants/${pick(restaurants)}`)],
  missing_restaurant: [3, () => api("GET", "restaurants/closed", { status: 404 })],
  list_reviews: [10, ({ restaurants }) => api("GET", `reviews?filters[restaurant][documentId]=${pick(restaurants)}&pagination[pageSize]=10`)],
  search_offers: [16, () => search({ q: pick(DISHES), filter: `city = ${pick(CITIES)}` })],
  view_profile: [11, ({ member }) => api("GET", "users/me", { headers: member })],
  write_review: [12, writeReview],
  publish_offer: [12, publishOffer],
  upload_menu: [12, () => api("POST", "upload", { body: { files: http.file(MENU, "menu.txt", "text/plain") }, headers: partner })],
});
