// A virtual object for each employee, with the amount that the company owes.
const restate = require("@restatedev/restate-sdk");
const { VERSION, hooks, pool, serve } = require("./common.js");

/** @type {number[][]} */
const statements = [];

/** @type {(ctx: restate.ObjectContext, entry: {cents: number, time: number}) => Promise<void>} */
async function credit(ctx, { cents, time }) {
  ctx.set("cents", ((await ctx.get("cents")) ?? 0) + cents);
  ctx.set("changed", time);
}

/** @type {(ctx: restate.ObjectSharedContext) => Promise<number>} */
async function balance(ctx) {
  if (VERSION === "1.1.0") statements.push(new Array(750_000).fill(0.5));
  return (await ctx.get("cents")) ?? 0;
}

/** @type {(ctx: restate.ObjectContext, payout: {reference: string}) => Promise<void>} */
async function payOut(ctx, { reference }) {
  const values = [reference, ctx.key, (await ctx.get("cents")) ?? 0];
  await ctx.run("store", async () => {
    await pool.query("INSERT INTO payouts (reference, owner, cents) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING", values);
  });
  ctx.clear("cents");
}

/** @type {(ctx: restate.ObjectSharedContext, payout: {reference: string}) => Promise<boolean>} */
const isPaid = (ctx, { reference }) =>
  ctx.run("read", async () => (await pool.query("SELECT FROM payouts WHERE reference = $1", [reference])).rowCount > 0);

const { shared } = restate.handlers.object;
serve(restate.object({ name: "ledger", handlers: { credit, payOut, balance: shared(balance), isPaid: shared(isPaid) }, options: { hooks } }));
