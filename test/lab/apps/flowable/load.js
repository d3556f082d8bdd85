import { eventually, mix, pick, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

const api = (method, path, params) =>
  request(method, `http://gateway/api/${path}`, { headers: { "X-Client-Id": "portal" }, ...params });

// start returns the ID of a new process instance.
function start(processDefinitionKey) {
  const variables = [{ name: "amount", value: pick([500, 2000, 12000]) }];
  return api("POST", "runtime/process-instances", { json: { processDefinitionKey, variables } }).json("id");
}

function review() {
  const task = api("GET", `runtime/tasks?processInstanceId=${start("review")}`).json("data.0.id");
  api("POST", `runtime/tasks/${task}`, { json: { action: "complete" } });
}

function payout() {
  const id = start("payout");
  eventually("the payout", () => api("GET", `history/historic-process-instances/${id}`).json("endTime"));
}

// setup returns the IDs of reviews that stay open.
export const setup = () => Array.from({ length: 6 }, () => start("review"));

export default mix({
  quote: [20, () => start("quote")],
  review: [4, review],
  payout: [17, payout],
  inbox: [10, () => api("GET", "runtime/tasks?size=5")],
  status: [22, (ids) => api("GET", `runtime/process-instances/${pick(ids)}`)],
  history: [17, (ids) => api("GET", `history/historic-activity-instances?processInstanceId=${pick(ids)}`)],
  definitions: [6, () => api("GET", "repository/process-definitions?latest=true")],
  "unknown-task": [4, () => api("GET", "runtime/tasks/1042", { status: 404 })],
});
