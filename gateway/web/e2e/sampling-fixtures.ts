// Sampling fixtures: policies, version history, a shadow set and an agent with a configuration
// error.

import type { MessageInitShape } from "@bufbuild/protobuf";
import type { PolicySetSchema } from "../src/gen/triflow/sampling/v1/sampling_pb";
import { timestamp } from "../src/model/time";
import { type Handlers, RpcError } from "./server";

const at = (seconds: number) => timestamp(Date.parse("2026-01-02T10:00:00Z") + seconds * 1000);
const [keep, drop] = [1, 2];

const errors = { name: "errors", rule: { case: "status" as const, value: { codes: [3] } } };

const rest = {
  name: "rest",
  rule: { case: "always" as const, value: {} },
  share: { case: "budget" as const, value: "everyday" },
  keyFields: ["service", "operation"],
};

const shadowSet = { policies: [errors], etag: "t1", updateTime: at(30) };

/**
 * Returns stateful sampling handlers. Updates increment the version; documents containing "!" are
 * rejected.
 */
export function samplingHandlers(decided: string): Handlers {
  let [version, hasShadow] = [2n, true];

  const activeSet = (): MessageInitShape<typeof PolicySetSchema> => ({
    policies: [errors, rest],
    budgets: [{ name: "everyday", target: { case: "tracesPerSecond", value: 5 } }],
    thresholds: ["GET /cart", "GET /"].map((o, i) => ({ policy: "rest", key: `cart\u001f${o}`, threshold: "4c"[i] })),
    epoch: version,
    etag: `e${version}`,
    updateTime: at(20),
    shadow: hasShadow ? shadowSet : undefined,
  });

  return {
    "SamplingService/GetPolicySet": () => ({ policySet: activeSet() }),
    "SamplingService/GetDecision": (request) => {
      const { traceId } = request as unknown as { traceId: string };
      if (traceId !== decided) throw new RpcError("not_found", `no decision for trace "${traceId}"`);
      const reason = "trace exceeds the budget of policy rest";

      return {
        decision: {
          traceId,
          verdict: drop,
          policy: "rest",
          reason,
          threshold: "c",
          epoch: 2n,
          term: 1n,
          decideTime: at(40),
          completeness: 2,
        },
      };
    },
    "SamplingService/GetShadow": () => {
      if (!hasShadow) throw new RpcError("not_found", "no shadow policies");
      const count = { verdict: keep, policy: "rest", traces: 30n, spans: 90n, exampleTraceId: decided };

      return {
        policySet: shadowSet,
        startTime: at(30),
        counts: [
          { ...count, verdict: drop, shadowVerdict: drop, traces: 70n, spans: 210n },
          { ...count, shadowVerdict: drop },
        ],
      };
    },
    "SamplingService/UpdateShadow": () => {
      hasShadow = false;
      return {};
    },
    "SamplingService/GetCluster": () => ({
      nodeId: "n1",
      leaderId: "n1",
      voters: ["n1", "n2", "n3"].map((nodeId) => ({ nodeId, raftAddress: `${nodeId}:7420` })),
      raftGroups: [
        { leaderId: "n1", term: 2n, appliedIndex: 40n, decisions: 8n },
        { number: 1, term: 3n, error: "disk write timed out" },
      ],
    }),
    "DocumentService/ListDocumentVersions": () => ({
      versions: Array.from({ length: Number(version) }, (_, i) => ({
        version: version - BigInt(i),
        etag: `e${version - BigInt(i)}`,
        updateTime: at(20 - i),
        author: "ada",
        comment: "Lower the default rate",
      })),
    }),
    "DocumentService/GetDocument": () => ({
      document: {
        source: "policies:\n  - name: errors\n    status: {codes: [error]}\n  - name: rest\n    always: {}\n",
        etag: `e${version}`,
      },
    }),
    "DocumentService/DiffDocument": () => ({ diff: '--- 1\n+++ 2\n@@ -1 +1 @@\n-"ratio": 1\n+"ratio": 0.5\n' }),
    "DocumentService/RollbackDocument": () => {
      version++;
      return {};
    },
    "DocumentService/UpdateDocument": (request) => {
      const { content, etag } = request as unknown as { content: string; etag: string };
      const line = content.split("\n").findIndex((l) => l.includes("!"));
      const field = "content.policies[0].name";
      if (line >= 0) throw new RpcError("invalid_argument", "", { [field]: `line ${line + 1}: has a "!"` });
      if (etag !== `e${version}`) throw new RpcError("aborted", `etag ${etag} is stale`);
      version++;
      return {};
    },
    "AgentService/ListAgents": () => ({
      agents: [
        {
          instanceId: "ab".repeat(16),
          attributes: { "service.name": "otelcol", "host.name": "edge-1" },
          nodeId: "n1",
          connected: true,
          lastSeenTime: at(50),
          documents: ["agent.otelcol"],
          configState: 4,
          configError: "unknown exporter",
          healthy: true,
        },
      ],
      missingNodeIds: ["n3"],
    }),
  };
}
