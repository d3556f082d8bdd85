import { eventually, mix, pick, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

const PRODUCTS = Array.from({ length: 60 }, (_, n) => n + 1);
const TERMS = ["oak", "steel", "glass", "chair", "table", "lamp"];

// graphql throws on GraphQL errors, which can have status 200.
function graphql(api, token, query, variables) {
  const headers = { "vendure-token": "web" };
  if (token) headers.Authorization = `Bearer ${token}`;

  const response = request("POST", `http://lb/${api}-api`, { json: { query, variables }, headers });
  const { data, errors } = response.json();
  if (errors) throw new Error(errors[0].message);

  const [result] = Object.values(data);
  if (result?.errorCode) throw new Error(result.errorCode);
  return { result, token: response.headers["Vendure-Auth-Token"] };
}

const shop = ({ shoppers }, query, variables) => graphql("shop", pick(shoppers), query, variables).result;

const search = (data, term) =>
  shop(data, "query Search($term: String) { search(input: {term: $term, take: 12}) { items { productName description } } }", { term }).items;

// createCart returns the token of a new session.
function createCart() {
  const query = "mutation AddItem($id: ID!) { addItemToOrder(productVariantId: $id, quantity: 1) { ... on ErrorResult { errorCode } } }";
  return graphql("shop", null, query, { id: pick(PRODUCTS) }).token;
}

function editProduct(data) {
  const revision = Date.now();
  const input = {
    id: pick(PRODUCTS),
    translations: [{ languageCode: "en", description: `Revision ${revision}` }],
  };
  const query = "mutation EditProduct($input: UpdateProductInput!) { updateProduct(input: $input) { name } }";
  const { name } = graphql("admin", data.admin, query, { input }).result;

  // A later edit may have replaced this revision.
  const isIndexed = (item) => item.productName === name && Number(item.description.split(" ")[1]) >= revision;
  eventually("the search index", () => search(data, name).some(isIndexed));
}

export function setup() {
  const login = 'mutation Login { login(username: "admin", password: "lab-password") { ... on ErrorResult { errorCode } } }';
  return { admin: graphql("admin", null, login).token, shoppers: Array.from({ length: 4 }, createCart) };
}

export default mix({
  search: [23, (data) => search(data, pick(TERMS))],
  "list-products": [28, (data) => shop(data, "query Products { products(options: {take: 12}) { items { name slug } } }")],
  product: [20, (data) => shop(data, "query Product($id: ID) { product(id: $id) { name variants { priceWithTax } } }", { id: pick(PRODUCTS) })],
  "view-cart": [5, (data) => shop(data, "query Cart { activeOrder { code totalWithTax } }")],
  "create-cart": [3, createCart],
  "edit-product": [17, editProduct],
  "unknown-page": [4, () => request("GET", "http://lb/sitemap.xml", { status: 404 })],
});
