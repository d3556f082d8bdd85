// Calls Triflow over Connect. docs/reference/api.md explains how to generate the client.
//
// TRIFLOW_SERVER is the URL of the gateway, and TRIFLOW_TOKEN_FILE is a file that contains the token.

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Code, ConnectError, createClient, type Interceptor } from "@connectrpc/connect";
import { createConnectTransport } from "@connectrpc/connect-node";
import { ErrorInfoSchema } from "./typescript/google/rpc/error_details_pb.js";
import { DiagnosisService, ListView } from "./typescript/triflow/diagnosis/v1/diagnosis_pb.js";
import { ChangeKind, LiveService } from "./typescript/triflow/gateway/v1/gateway_pb.js";
import { RemediationService } from "./typescript/triflow/remediation/v1/remediation_pb.js";

const usage = "Usage: node connect.ts incidents [PAGE_SIZE] | watch | approve PLAN_ID PLAN_HASH";
const timeoutMs = 30_000;

const baseUrl = process.env.TRIFLOW_SERVER ?? "http://127.0.0.1:8080";
const token = readFileSync(process.env.TRIFLOW_TOKEN_FILE ?? "token", "utf8").trim();

const sendToken: Interceptor = (next) => (request) => {
  request.header.set("Authorization", `Bearer ${token}`);
  return next(request);
};

const transport = createConnectTransport({ baseUrl, httpVersion: "1.1", interceptors: [sendToken] });

async function listIncidents(pageSize: number): Promise<void> {
  const client = createClient(DiagnosisService, transport);
  let pageToken = "";

  do {
    const page = await client.listIncidents({ pageSize, pageToken, view: ListView.BASIC }, { timeoutMs });
    for (const incident of page.incidents) console.log(incident.id, incident.title);

    pageToken = page.nextPageToken;
  } while (pageToken);
}

/** Prints the changes of incidents, and resumes the stream whenever it breaks. */
async function watch(): Promise<never> {
  const client = createClient(LiveService, transport);
  let resumeToken = "";

  while (true) {
    try {
      for await (const event of client.watch({ kinds: [ChangeKind.INCIDENT], resumeToken })) {
        if (event.kind === ChangeKind.RESYNC) console.log("resync"); // a real client lists the incidents here
        if (event.kind === ChangeKind.INCIDENT) console.log("changed", event.id);

        resumeToken = event.resumeToken;
      }
    } catch (caught) {
      // Connect reports a reset connection as Aborted.
      const { code } = ConnectError.from(caught);
      if (code !== Code.Unavailable && code !== Code.Aborted) throw caught;
    }

    await sleep(1000);
  }
}

async function approve(id: string, planHash: string): Promise<void> {
  const client = createClient(RemediationService, transport);
  const { remediation } = await client.approveRemediation({ id, planHash }, { timeoutMs });
  console.log("approved by", remediation?.decidedBy);
}

const [command, ...args] = process.argv.slice(2);

try {
  if (command === "incidents") await listIncidents(Number(args[0] ?? 50));
  else if (command === "watch") await watch();
  else if (command === "approve" && args.length === 2) await approve(args[0], args[1]);
  else throw new Error(usage);
} catch (caught) {
  const error = ConnectError.from(caught);
  const [info] = error.findDetails(ErrorInfoSchema);
  console.error(info ? `${info.reason}: ${error.rawMessage}` : error.rawMessage);
  process.exitCode = 1;
}
