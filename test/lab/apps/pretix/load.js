import { sleep } from "k6";
import { eventually, mix, pick, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

const SHOP = "http://tickets/hall/concert";
const API = "http://tickets/api/v1/organizers/hall/events/concert";
const MAILBOX = "http://smtp:8025/api/v1";

const headers = { Authorization: "Token box-office" };
const api = (method, path, params) => request(method, `${API}/${path}`, { headers, ...params });
const downloadTicket = (order) => api("GET", `orders/${order.code}/download/pdf/`);
const countMail = (email) => request("GET", `${MAILBOX}/search?limit=1&query=to:${email}`).json("messages_count");

function createOrder() {
  const email = `guest${Math.floor(Math.random() * 1e9)}@example.com`;
  const json = { email, locale: "en", payment_provider: "free", positions: [{ item: 1 }] };
  return api("POST", "orders/", { json }).json();
}

// The first requests can time out, and a ticket has status 409 until the worker has rendered it.
function retry(action) {
  for (let attempt = 1; ; attempt++) {
    try {
      return action();
    } catch (err) {
      if (attempt === 20) throw err;
      sleep(5);
    }
  }
}

export function setup() {
  const orders = retry(() => api("GET", "orders/?page_size=3")).json("results");
  while (orders.length < 3) orders.push(retry(createOrder));

  for (const order of orders) retry(() => downloadTicket(order));
  return orders;
}

function addToCart() {
  let task = request("POST", `${SHOP}/w/0123456789abcdef/cart/add`, { body: { item_1: "1", ajax: "1" } }).json();
  const url = `http://tickets${task.check_url}`;

  if (!task.ready) eventually("the reservation", () => (task = request("GET", url).json()).ready);
  if (!task.success) throw new Error(task.message);
}

function resendLink(orders) {
  const { code, email } = pick(orders);
  const before = countMail(email);

  api("POST", `orders/${code}/resend_link/`);
  eventually("the email", () => countMail(email) > before);
}

export default mix({
  "widget-script": [30, () => request("GET", "http://tickets/widget/v2.en.js")],
  "widget-products": [25, () => request("GET", `${SHOP}/widget/product_list`)],
  "event-page": [3, () => request("GET", `${SHOP}/`)],
  "unknown-event": [4, () => request("GET", "http://tickets/hall/opera/", { status: 404 })],
  "add-to-cart": [11, addToCart],
  order: [1, createOrder],
  "resend-link": [11, resendLink],
  ticket: [11, (orders) => downloadTicket(pick(orders))],
  "check-in": [4, (orders) => api("POST", `checkinlists/1/positions/${pick(orders).positions[0].id}/redeem/`, { json: {} })],
});
