import { eventually, mix, pick, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

const NUMBERS = [0, 1, 2, 3, 4];
const API = "http://bi/api/v1";
const call = (token, method, path, params) =>
  request(method, `${API}/${path}`, { headers: { Authorization: `Bearer ${token}` }, ...params }).json();

export function setup() {
  const json = { username: "analyst", password: "analyst", provider: "db" };
  return request("POST", `${API}/security/login`, { json }).json("access_token");
}

function chart(token, force) {
  const queries = [{ columns: [pick(["region", "product"])], metrics: ["revenue"], row_limit: 100 }];
  const { result } = call(token, "POST", "chart/data", { json: { datasource: { id: 1, type: "table" }, force, queries } });
  if (!result[0].rowcount) throw new Error("the chart is empty");
}

// query runs a statement in SQL Lab, waits for the worker, and reads the results.
function query(token) {
  const sql = `SELECT product, sum(amount) FROM orders WHERE region = 'region-${pick(NUMBERS)}' GROUP BY product`;
  const json = { database_id: 1, catalog: "sales", schema: "public", sql, runAsync: true, queryLimit: 100 };
  const id = call(token, "POST", "sqllab/execute/", { json }).query.queryId;

  let state;
  eventually("the query", () => {
    state = call(token, "GET", `query/${id}?q=(columns:!(status,results_key))`).result;
    if (state.status === "failed") throw new Error("the query failed");
    return state.status === "success";
  });
  call(token, "GET", `sqllab/results/?q=(key:'${state.results_key}')`);
}

export default mix({
  dashboard: [22, (token) => call(token, "GET", `dashboard/sales-${pick(NUMBERS)}`)],
  "list-charts": [15, (token) => call(token, "GET", "chart/?q=(columns:!(id,slice_name,viz_type))")],
  "cached-chart": [25, (token) => chart(token, false)],
  "refresh-chart": [20, (token) => chart(token, true)],
  "sql-lab": [15, query],
  "unknown-dashboard": [3, (token) => call(token, "GET", "dashboard/deleted", { status: 404 })],
});
