import { eventually, mix, options as defaults, request } from "/srv/lab/load.js";

// k6 does not know the cluster's certificate authority.
export const options = { ...defaults, insecureSkipTLSVerify: true };

const CORE = "https://api/api/v1/namespaces/shop";
const DEPLOYMENTS = "https://api/apis/apps/v1/namespaces/shop/deployments";
const WEEK_SECONDS = 7 * 24 * 3600;

const call = (token, method, url, json, headers) => request(method, url, { json, headers: { Authorization: `Bearer ${token}`, ...headers } });

// rollOut creates a preview environment, waits until its pod has a node, and deletes the environment.
function rollOut({ pipeline }) {
  const name = `preview-${Date.now()}-${__VU}`;
  const labels = { app: name };
  const pod = { terminationGracePeriodSeconds: 0, containers: [{ name: "shop", image: "shop:1" }] };
  const spec = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } };
  call(pipeline, "POST", DEPLOYMENTS, { metadata: { name }, spec });

  try {
    const pods = () => call(pipeline, "GET", `${CORE}/pods?labelSelector=app%3D${name}`).json().items;
    eventually("a scheduled pod", () => pods().some((p) => p.spec.nodeName));
  } finally {
    call(pipeline, "DELETE", `${DEPLOYMENTS}/${name}`);
  }
}

function changeSettings({ pipeline }) {
  const patch = { data: { release: String(Date.now()) } };
  call(pipeline, "PATCH", `${CORE}/configmaps/settings`, patch, { "Content-Type": "application/merge-patch+json" });
}

function watchSettings({ shop }) {
  const events = call(shop, "GET", `${CORE}/configmaps?watch=true&resourceVersion=0&timeoutSeconds=4`);
  if (events.error || !events.body.includes('"ADDED"')) throw new Error(events.error || "the watch has no initial event");
}

// setup returns the tokens of the two service accounts.
export function setup() {
  const token = (name) =>
    call("admin", "POST", `${CORE}/serviceaccounts/${name}/token`, { spec: { expirationSeconds: WEEK_SECONDS } }).json().status.token;
  return { shop: token("shop"), pipeline: token("pipeline") };
}

export default mix({
  "roll-out": [10, rollOut],
  "change-settings": [20, changeSettings],
  "watch-settings": [20, watchSettings],
  "read-secret": [30, ({ shop }) => call(shop, "GET", `${CORE}/secrets/database`)],
  "list-pods": [20, ({ shop }) => call(shop, "GET", `${CORE}/pods`)],
});
