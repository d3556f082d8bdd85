import { eventually, mix, pick, request } from "/srv/lab/load.js";

export { options } from "/srv/lab/load.js";

const CUSTOMERS = Array.from({ length: 20 }, (_, n) => `customer-${n}`);

const api = (method, path) => request(method, `http://api:8000${path}`).json();
const topUp = (customer) => api("POST", `/wallets/${customer}/top-ups?cents=500`);
const product = () => 1 + Math.floor(Math.random() * 50);

function payInvoice() {
  const id = api("POST", `/invoices?customer=${pick(CUSTOMERS)}&cents=1200`);

  eventually("the charge", () => {
    const status = api("GET", `/invoices/${id}`);
    if (status !== "RUNNING" && status !== "COMPLETED") throw new Error(`the invoice has the status ${status}`);
    return status === "COMPLETED";
  });
}

// setup opens the wallets, and gives each wallet a history.
export function setup() {
  for (const customer of CUSTOMERS) {
    api("PUT", `/wallets/${customer}`);
    topUp(customer);
  }
}

export default mix({
  "view-product": [25, () => api("GET", `/products/${product()}`)],
  "check-out": [30, () => api("POST", `/orders?customer=${pick(CUSTOMERS)}&product=${product()}`)],
  "pay-invoice": [25, payInvoice],
  "top-up": [20, () => topUp(pick(CUSTOMERS))],
});
