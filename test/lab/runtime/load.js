// The open-loop load of all applications, as a k6 module. It writes one JSON line per operation.
import { sleep } from "k6";
import http from "k6/http";

// Clients give up on a request, and on background work, after this time.
const TIMEOUT_SECONDS = 20;
// k6 starts iterations at fixed intervals. Using a random tenth of them approximates Poisson arrivals.
const THINNING = 10;
const rate = Number(__ENV.RATE);

export const options = {
  setupTimeout: "10m",
  noConnectionReuse: true,
  systemTags: [],
  scenarios: {
    users: {
      executor: "constant-arrival-rate",
      rate: Math.round(rate * THINNING * 60),
      timeUnit: "1m",
      duration: "168h",
      preAllocatedVUs: Math.ceil(rate * TIMEOUT_SECONDS) + 10,
      maxVUs: Math.ceil(rate * TIMEOUT_SECONDS * 10) + 10,
    },
  },
};

// mix returns the default function of a k6 script. operations maps names to [weight, function]. Each
// function receives the result of the script's setup, and throws if a user would see a failure.
export function mix(operations) {
  const names = Object.entries(operations).flatMap(([name, [weight]]) => Array(weight).fill(name));

  return (data) => {
    if (Math.random() * THINNING >= 1) return;

    const result = { operation: pick(names), start_ms: Date.now() };
    try {
      operations[result.operation][1](data);
    } catch (err) {
      result.error = String(err.message || err);
    }

    // k6 cancels its requests when it is stopped.
    if (result.error?.includes("context canceled")) return;

    result.duration_ms = Date.now() - result.start_ms;
    console.log(JSON.stringify(result));
  };
}

// request returns a k6 response. It throws unless the status is the given one, by default any below 400.
// Other options are parameters of k6.
export function request(method, url, { json, body = null, status, ...params } = {}) {
  if (json !== undefined) {
    body = JSON.stringify(json);
    params.headers = { "Content-Type": "application/json", ...params.headers };
  }

  const response = http.request(method, url, body, { timeout: `${TIMEOUT_SECONDS}s`, ...params });
  if (response.status === 0) throw new Error(response.error);

  const isExpected = status === undefined ? response.status < 400 : response.status === status;
  if (!isExpected) throw new Error(`status ${response.status}`);
  return response;
}

// eventually waits for background work. It calls isDone at growing intervals, and throws after the timeout.
export function eventually(description, isDone) {
  const deadline = Date.now() + TIMEOUT_SECONDS * 1000;

  for (let seconds = 2; Date.now() < deadline; seconds += 2) {
    sleep(seconds);
    if (isDone()) return;
  }
  throw new Error(`timed out waiting for ${description}`);
}

// pick returns a random element.
export const pick = (list) => list[Math.floor(Math.random() * list.length)];
