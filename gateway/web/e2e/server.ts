// A mock gateway that serves the built UI with the production CSP, and fixtures over Connect.

import { readFile } from "node:fs/promises";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { extname, join } from "node:path";
import { create, type DescService, fromBinary, type Message, toBinary } from "@bufbuild/protobuf";
import { BinaryWriter } from "@bufbuild/protobuf/wire";
import { AnomalyService } from "../src/gen/triflow/anomaly/v1/anomaly_pb";
import { AssemblyService } from "../src/gen/triflow/assembly/v1/assembly_pb";
import { StoreService } from "../src/gen/triflow/assembly/v1/store_pb";
import { AlertService } from "../src/gen/triflow/diagnosis/v1/alert_pb";
import { DiagnosisService } from "../src/gen/triflow/diagnosis/v1/diagnosis_pb";
import { DiskService } from "../src/gen/triflow/gateway/v1/disk_pb";
import {
  CallerService,
  ChangeKind,
  ConfigService,
  LiveService,
  WatchResponseSchema,
} from "../src/gen/triflow/gateway/v1/gateway_pb";
import { MemoryService } from "../src/gen/triflow/gateway/v1/memory_pb";
import { NameService } from "../src/gen/triflow/gateway/v1/names_pb";
import { IngestionService } from "../src/gen/triflow/ingestion/v1/ingestion_pb";
import { LogsService } from "../src/gen/triflow/logs/v1/logs_pb";
import { NotificationService } from "../src/gen/triflow/remediation/v1/notification_pb";
import { RemediationService } from "../src/gen/triflow/remediation/v1/remediation_pb";
import { AgentService } from "../src/gen/triflow/sampling/v1/agent_pb";
import { DocumentService } from "../src/gen/triflow/sampling/v1/document_pb";
import { SamplingService } from "../src/gen/triflow/sampling/v1/sampling_pb";

const services: DescService[] = [
  AgentService,
  AlertService,
  AnomalyService,
  AssemblyService,
  CallerService,
  ConfigService,
  DocumentService,
  DiagnosisService,
  IngestionService,
  LiveService,
  LogsService,
  DiskService,
  MemoryService,
  NameService,
  NotificationService,
  RemediationService,
  SamplingService,
  StoreService,
];

const dist = join(import.meta.dirname, "../dist");

const types: Record<string, string> = {
  ".js": "text/javascript",
  ".css": "text/css",
  ".svg": "image/svg+xml",
  ".woff2": "font/woff2",
};

const contentSecurityPolicy =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; " +
  "connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";

/** Thrown by a handler to return a Connect error. */
export class RpcError extends Error {
  constructor(
    readonly code: string,
    message: string,
    /** Violation descriptions by field. */
    readonly fields: Record<string, string> = {},
  ) {
    super(message);
  }
}

/** Handlers by "ServiceName/Method", with "*" as a fallback. Other methods return an empty message. */
export type Handlers = Record<string, (request: Message) => object>;

export interface Mock {
  url: string;
  /** May be replaced at any time. */
  handlers: Handlers;
  /** Whether changes are streamed. */
  streams: boolean;
  /** Makes all open pages refresh. */
  resync(): void;
  close(): void;
}

/** Starts on a free port of the loopback interface. */
export async function startMock(): Promise<Mock> {
  const watchers = new Set<ServerResponse>();

  const mock: Mock = {
    url: "",
    handlers: {},
    streams: true,
    resync: () => watchers.forEach(sendResync),
    close: () => undefined,
  };

  const server = createServer(async (req, res) => {
    res.setHeader("Content-Security-Policy", contentSecurityPolicy);
    const path = new URL(req.url ?? "/", "http://mock").pathname;
    if (!path.startsWith("/triflow.")) return serveFile(path, res);
    if (path.endsWith("/Watch")) {
      if (!mock.streams) return void res.writeHead(404).end();
      watchers.add(res.on("close", () => watchers.delete(res)));
      return sendResync(res.setHeader("Content-Type", "application/connect+proto"));
    }

    const chunks: Buffer[] = [];
    for await (const chunk of req) chunks.push(chunk as Buffer);
    handleRpc(path, Buffer.concat(chunks), res, mock.handlers);
  });

  await new Promise<void>((done) => server.listen(0, "127.0.0.1", done));
  mock.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  mock.close = () => {
    server.closeAllConnections();
    server.close();
  };

  return mock;
}

async function serveFile(path: string, res: ServerResponse): Promise<void> {
  const file = extname(path) ? path : "/index.html"; // paths without an extension are client-side routes
  try {
    const content = await readFile(join(dist, file));
    res.setHeader("Content-Type", types[extname(file)] ?? "text/html; charset=utf-8").end(content);
  } catch {
    res.writeHead(404).end();
  }
}

function handleRpc(path: string, body: Buffer, res: ServerResponse, handlers: Handlers): void {
  const [, service, name] = path.split("/");
  const found = services.find((s) => s.typeName === service);
  const method = found?.methods.find((m) => m.name === name);
  if (!found || !method) {
    res.writeHead(404).end();
    return;
  }

  try {
    const handler = handlers[`${found.name}/${name}`] ?? handlers["*"];

    const message = create(
      method.output,
      handler?.(fromBinary(method.input, body)) as Record<string, unknown> | undefined,
    );

    res.setHeader("Content-Type", "application/proto").end(toBinary(method.output, message));
  } catch (caught) {
    if (!(caught instanceof RpcError)) throw caught;
    res.writeHead(caught.code === "unavailable" ? 503 : 409, { "Content-Type": "application/json" });
    res.end(JSON.stringify({ code: caught.code, message: caught.message, details: [badRequest(caught.fields)] }));
  }
}

/** Encodes a google.rpc.BadRequest as a Connect error detail. */
function badRequest(fields: Record<string, string>): object {
  const message = new BinaryWriter();
  for (const [field, description] of Object.entries(fields))
    message.tag(1, 2).fork().tag(1, 2).string(field).tag(2, 2).string(description).join();
  return { type: "google.rpc.BadRequest", value: Buffer.from(message.finish()).toString("base64") };
}

// Sends one Connect envelope (1 flag byte, 4 length bytes, message) and leaves the stream open.
function sendResync(res: ServerResponse): void {
  const message = toBinary(WatchResponseSchema, create(WatchResponseSchema, { kind: ChangeKind.RESYNC }));
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  res.write(Buffer.concat([head, message]));
}
