// The service that checks and stores the expenses of employees.
const { GRPC } = require("@cerbos/grpc");
const { context, propagation } = require("@opentelemetry/api");
const restate = require("@restatedev/restate-sdk");
const { VERSION, hooks, pool, serve } = require("./common.js");

// The auto-instrumentation does not see the generic gRPC client that Cerbos uses.
function traceHeaders() {
  const headers = {};
  propagation.inject(context.active(), headers);
  return headers;
}

const cerbos = new GRPC("cerbos:3593", { tls: false, headers: traceHeaders, channelOptions: { "grpc.max_reconnect_backoff_ms": 5000 } });
const ledger = { name: "ledger" };

/** @param {string} id */
const employee = (id) => ({ id, roles: ["employee"] });

/** @type {(text: string, values: unknown[]) => Promise<object[]>} */
async function query(text, values) {
  const client = await pool.connect();
  try {
    return (await client.query(text, values)).rows;
  } finally {
    if (VERSION !== "1.2.0") client.release();
  }
}

/** @type {(ctx: restate.Context, action: string, id: string, attr: {owner: string, cents?: number}) => Promise<void>} */
async function authorize(ctx, action, id, attr) {
  const request = { principal: employee(attr.owner), resource: { kind: "expense", id, attr }, action };
  const isAllowed = await ctx.run("authorize", () => cerbos.isAllowed(request));
  if (!isAllowed) throw new restate.TerminalError(`${action} is not allowed`, { errorCode: 403 });
}

/** @type {(ctx: restate.Context, expense: {owner: string, cents: number}) => Promise<string>} */
async function submit(ctx, { owner, cents }) {
  const id = ctx.rand.uuidv4();
  await authorize(ctx, "submit", id, { owner, cents });
  await ctx.run("store", () => query("INSERT INTO expenses VALUES ($1, $2, $3) ON CONFLICT DO NOTHING", [id, owner, cents]));

  const time = VERSION === "1.1.0" ? Date.now() : await ctx.date.now();
  await ctx.objectClient(ledger, owner).credit({ cents, time });

  // The employee can withdraw the expense in this time. The invocation is suspended, and then replays its journal.
  await ctx.sleep({ seconds: 2 });
  return id;
}

/** @type {(ctx: restate.Context, filter: {owner: string}) => Promise<object[]>} */
async function list(ctx, { owner }) {
  const rows = await ctx.run("read", () => query("SELECT id, cents FROM expenses WHERE owner = $1 ORDER BY created DESC LIMIT 20", [owner]));
  const resources = rows.map(({ id }) => ({ resource: { kind: "expense", id, attr: { owner } }, actions: ["view"] }));

  return ctx.run("filter", async () => {
    const decisions = await cerbos.checkResources({ principal: employee(owner), resources });
    return rows.filter(({ id }) => decisions.isAllowed({ resource: { kind: "expense", id }, action: "view" }));
  });
}

/** @type {(ctx: restate.Context, receipt: {owner: string, image: string}) => Promise<string>} */
async function attach(ctx, { owner, image }) {
  const id = ctx.rand.uuidv4();
  await authorize(ctx, "attach", id, { owner });
  await ctx.run("store", () => query("INSERT INTO receipts VALUES ($1, $2, $3) ON CONFLICT DO NOTHING", [id, owner, image]));
  return id;
}

serve(restate.service({ name: "expenses", handlers: { submit, list, attach }, options: { hooks, inactivityTimeout: { seconds: 1 } } }));
