import { eventually, mix, pick, request } from "/srv/lab/load.js";

export { options } from "/srv/lab/load.js";

const EMPLOYEES = Array.from({ length: 40 }, (_, n) => `employee-${n}`);
const IMAGE = "x".repeat(40_000);

const invoke = (path, json) => request("POST", `http://restate:8080/${path}`, { json }).json();

function listExpenses() {
  if (invoke("expenses/list", { owner: pick(EMPLOYEES) }).length === 0) throw new Error("the list is empty");
}

function payOut() {
  const account = `ledger/${pick(EMPLOYEES)}`;
  const payout = { reference: `payout-${Date.now()}-${__VU}` };

  invoke(`${account}/payOut/send`, payout);
  eventually("the payout", () => invoke(`${account}/isPaid`, payout));
}

export default mix({
  submit: [20, () => invoke("expenses/submit", { owner: pick(EMPLOYEES), cents: 2500 })],
  list: [20, listExpenses],
  "attach-receipt": [15, () => invoke("expenses/attach", { owner: pick(EMPLOYEES), image: IMAGE })],
  balance: [30, () => invoke(`ledger/${pick(EMPLOYEES)}/balance`, {})],
  "pay-out": [15, payOut],
});
