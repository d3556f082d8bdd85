import http from "k6/http";
import { eventually, mix, pick, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

const NUMBERS = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
const ARTIFACTS = "http://mlflow/api/2.0/mlflow-artifacts/artifacts";
const get = (path, params) => request("GET", `http://mlflow/api/2.0/mlflow/${path}`, params).json();
const post = (path, json) => request("POST", `http://mlflow/api/2.0/mlflow/${path}`, { json }).json();
const searchRuns = () => post("runs/search", { experiment_ids: ["1"], order_by: ["metrics.loss"], max_results: 10 }).runs;

export const setup = () => searchRuns().map((run) => run.info.run_id);

function train() {
  const timestamp = Date.now();
  const { run_id } = post("runs/create", { experiment_id: "2", start_time: timestamp }).run.info;
  const metrics = NUMBERS.map((step) => ({ key: "loss", value: Math.random(), timestamp, step }));

  post("runs/log-batch", { run_id, metrics, params: [{ key: "depth", value: "4" }] });
  post("runs/update", { run_id, status: "FINISHED", end_time: Date.now() });
}

// register adds a model version, and waits until the webhook has deployed it.
function register(runs) {
  const name = `model-${pick(NUMBERS)}`;
  const run_id = pick(runs);
  const { version } = post("model-versions/create", { name, run_id, source: `runs:/${run_id}/model` }).model_version;

  eventually("the deployment", () => http.get(`http://deployer:8080/deployments/${name}/${version}`).status === 200);
}

function download() {
  const { body } = request("GET", `${ARTIFACTS}/models/model-${pick(NUMBERS)}/weights.txt`);
  if (!body.startsWith("0.25")) throw new Error("the artifact is incomplete");
}

export default mix({
  "search-runs": [14, searchRuns],
  "metric-history": [14, (runs) => get(`metrics/get-history?run_id=${pick(runs)}&metric_key=loss&max_results=100`)],
  "resolve-alias": [15, () => get(`registered-models/alias?name=model-${pick(NUMBERS)}&alias=champion`)],
  train: [15, train],
  register: [12, register],
  download: [15, download],
  upload: [12, () => request("PUT", `${ARTIFACTS}/reports/report-${Date.now()}.txt`, { body: "A report.\n".repeat(1000) })],
  "unknown-experiment": [3, () => get("experiments/get-by-name?experiment_name=new", { status: 404 })],
});
