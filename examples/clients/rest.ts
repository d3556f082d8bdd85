// Calls Triflow over REST, with types from its OpenAPI description. docs/reference/api.md explains
// how to generate them.
//
// TRIFLOW_SERVER is the URL of the gateway, and TRIFLOW_TOKEN_FILE is a file that contains the token.

import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import createClient from "openapi-fetch";
import type { components, paths } from "./openapi.js";

type Status = components["schemas"]["google.rpc.Status"];
type WatchLine = paths["/api/v1/live"]["get"]["responses"][200]["content"]["application/json"];

const usage = "Usage: node rest.ts incidents [PAGE_SIZE] | watch | approve PLAN_ID PLAN_HASH";
const timeoutMs = 30_000;

const baseUrl = process.env.TRIFLOW_SERVER ?? "http://127.0.0.1:8080";
const token = readFileSync(process.env.TRIFLOW_TOKEN_FILE ?? "token", "utf8").trim();
const client = createClient<paths>({ baseUrl, headers: { Authorization: `Bearer ${token}` } });

/** An error that Triflow has sent. */
class ApiError extends Error {
  readonly reason: string;

  constructor(status: Status) {
    const info = status.details?.find((detail) => detail["@type"] === "type.googleapis.com/google.rpc.ErrorInfo");
    super(`${info?.reason}: ${status.message}`);
    this.reason = String(info?.reason);
  }
}

async function listIncidents(pageSize: number): Promise<void> {
  let pageToken: string | undefined;

  do {
    const { data, error } = await client.GET("/api/v1/incidents", {
      params: { query: { pageSize, pageToken, view: "LIST_VIEW_BASIC" } },
      signal: AbortSignal.timeout(timeoutMs),
    });
    if (error) throw new ApiError(error);

    for (const incident of data.incidents ?? []) console.log(incident.id, incident.title);
    pageToken = data.nextPageToken;
  } while (pageToken);
}

/** Yields the events of one stream, which has one JSON object per line. */
async function* readEvents(resumeToken: string | undefined) {
  const { data, error } = await client.GET("/api/v1/live", {
    params: { query: { kinds: ["CHANGE_KIND_INCIDENT"], resumeToken } },
    parseAs: "stream",
  });
  if (error) throw new ApiError((error as WatchLine).error ?? error); // a stream that fails at once wraps its error

  for await (const text of createInterface({ input: Readable.from(data ?? []) })) {
    const line: WatchLine = JSON.parse(text);
    if (line.error) throw new ApiError(line.error);
    if (line.result) yield line.result;
  }
}

/** Prints the changes of incidents, and resumes the stream whenever it breaks. */
async function watch(): Promise<never> {
  let resumeToken: string | undefined;

  while (true) {
    try {
      for await (const event of readEvents(resumeToken)) {
        if (event.kind === "CHANGE_KIND_RESYNC") console.log("resync"); // a real client lists the incidents here
        if (event.kind === "CHANGE_KIND_INCIDENT") console.log("changed", event.id);

        resumeToken = event.resumeToken;
      }
    } catch (caught) {
      const isNetworkError = caught instanceof TypeError;
      const isUnavailable = caught instanceof ApiError && caught.reason === "UNAVAILABLE";
      if (!isNetworkError && !isUnavailable) throw caught;
    }

    await sleep(1000);
  }
}

async function approve(id: string, planHash: string): Promise<void> {
  const { data, error } = await client.POST("/api/v1/remediations/{id}:approve", {
    params: { path: { id } },
    body: { planHash },
    signal: AbortSignal.timeout(timeoutMs),
  });
  if (error) throw new ApiError(error);

  console.log("approved by", data.remediation?.decidedBy);
}

const [command, ...args] = process.argv.slice(2);

try {
  if (command === "incidents") await listIncidents(Number(args[0] ?? 50));
  else if (command === "watch") await watch();
  else if (command === "approve" && args.length === 2) await approve(args[0], args[1]);
  else throw new Error(usage);
} catch (caught) {
  console.error(caught instanceof Error ? caught.message : caught);
  process.exitCode = 1;
}
