import http from "k6/http";
import { eventually, mix, pick, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

const PRODUCTS = Array.from({ length: 40 }, (_, i) => i + 1);
const ORDER = "{ ... on Order { code } ... on ErrorResult { errorCode } }";

// call returns the first field of the result, and keeps the token of the session.
function call(session, query, api = "shop-api") {
  const headers = session.token ? { Authorization: `Bearer ${session.token}` } : {};
  const response = request("POST", `http://shop/${api}`, { json: { query }, headers });
  session.token = response.headers["Vendure-Auth-Token"] ?? session.token;

  const { data, errors } = response.json();
  if (errors) throw new Error(errors[0].message);

  const [result] = Object.values(data);
  if (result?.errorCode) throw new Error(result.errorCode);
  return result;
}

export function setup() {
  const admin = {};
  call(admin, `mutation Login { login(username: "admin", password: "example-password") { ... on ErrorResult { errorCode } } }`, "admin-api");
  return admin;
}

const product = (slug) => call({}, `query Product { product(slug: "${slug}") { name variants { priceWithTax stockLevel } } }`);
const search = (term) => call({}, `query Search { search(input: {term: "${term}", take: 10}) { items { productName description } } }`).items;
const addToCart = (session) => call(session, `mutation AddToCart { addItemToOrder(productVariantId: ${pick(PRODUCTS)}, quantity: 1) ${ORDER} }`);

// checkout places an order, and waits for its confirmation.
function checkout() {
  const session = {};
  const { code } = addToCart(session);
  const customer = `{emailAddress: "${code}@example.com", firstName: "Kim", lastName: "Berg"}`;

  call(session, `mutation SetCustomer { setCustomerForOrder(input: ${customer}) ${ORDER} }`);
  call(session, `mutation SetShipping { setOrderShippingMethod(shippingMethodId: [1]) ${ORDER} }`);
  call(session, `mutation ArrangePayment { transitionOrderToState(state: "ArrangingPayment") ${ORDER} }`);
  call(session, `mutation Pay { addPaymentToOrder(input: {method: "card", metadata: {}}) ${ORDER} }`);
  eventually("the confirmation", () => http.get(`http://smtp:8025/api/v1/search?query=subject:${code}`).body?.includes(code));
}

// edit changes a description, and waits until the search index has this revision or a later revision.
function edit(admin) {
  const id = pick(PRODUCTS);
  const revision = Date.now();
  const input = `{id: ${id}, translations: [{languageCode: en, description: "${revision}"}]}`;

  call(admin, `mutation EditProduct { updateProduct(input: ${input}) { id } }`, "admin-api");
  eventually("the search index", () => search(`SKU${id}`).some((item) => Number(item.description) >= revision));
}

export default mix({
  product: [33, () => product(`product-${pick(PRODUCTS)}`).name],
  search: [25, () => search(pick(["lamp", "chair", "table", "shelf"]))[0].productName],
  "add-to-cart": [15, () => addToCart({})],
  checkout: [14, checkout],
  "edit-product": [10, edit],
  "unknown-product": [3, () => product("discontinued")],
});
