import { mix, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

export default mix({
  product: [33, () => request("GET", "http://lb/products/7")],
  "unknown-product": [10, () => request("GET", "http://lb/products/999", { status: 404 })],
  checkout: [22, () => request("POST", "http://lb/checkout", { json: { product: 3, card: "test" } })],
  report: [30, () => request("GET", "http://lb/report")],

  // These two always get an error: from a database constraint, and from a timeout.
  "empty-card": [4, () => request("POST", "http://lb/checkout", { json: { product: 3, card: "" }, status: 500 })],
  tracking: [1, () => request("GET", "http://lb/tracking", { status: 500 })],
});
