// API fixtures for a rollback plan, playbooks, receivers and the stop switch.

import { create } from "@bufbuild/protobuf";
import { CauseKind, Recovery } from "../src/gen/triflow/diagnosis/v1/diagnosis_pb";
import {
  type ApproveRemediationRequest,
  Mode,
  type Remediation,
  RemediationSchema,
  RemediationState,
  StepState,
} from "../src/gen/triflow/remediation/v1/remediation_pb";
import { duration, timestamp } from "../src/model/time";
import { type Handlers, RpcError } from "./server";

const now = () => timestamp(Date.now());

export function rollbackPlan(id = "r1"): Remediation {
  return create(RemediationSchema, {
    id,
    incidentId: "i1",
    playbook: "roll-back",
    title: "Roll back cart",
    serviceId: "cart",
    causeKind: CauseKind.BAD_DEPLOY,
    confidence: 0.72,
    state: RemediationState.PLANNED,
    mode: Mode.APPROVAL,
    planHash: "ab12".repeat(16),
    createTime: now(),
    expireTime: timestamp(Date.now() + 600_000),
    steps: [
      {
        dryRun: "Roll back Deployment shop/cart to revision 3",
        state: StepState.PENDING,
        target: { kind: "Deployment", namespace: "shop", name: "cart" },
        diff: [{ path: "spec.template.spec.containers[cart].image", before: "cart:2.0", after: "cart:1.9" }],
        blastRadius: {
          affectedReplicas: 4,
          totalReplicas: 4,
          readyReplicas: 4,
          minReadyReplicas: 3,
          trafficShare: 0.4,
        },
        undoable: true,
        undo: "Restore revision 4.",
        warnings: ["Argo CD may revert this change."],
      },
    ],
    guards: [{ name: "cooldown", passed: true, detail: "No recent run." }],
    verification: {
      description: "The signals of the incident return to their baseline.",
      stableFor: duration(30_000),
      timeout: duration(300_000),
      signals: [{ title: "cart: Latency", unit: "s", baseline: 0.02, during: 0.2, recovery: Recovery.NOT_RECOVERED }],
    },
  });
}

/** Serves plans, latest first. Tests may modify them at any time. */
export function remediationHandlers(plans = [rollbackPlan()]): Handlers {
  const find = (request: object) => plans.find((p) => p.id === (request as { id: string }).id)!;

  const entry = (sequence: bigint, event: string, actor: string) => ({
    sequence,
    event,
    actor,
    time: now(),
    hash: "c0ffee00",
  });

  let stopSwitch = {};

  return {
    "RemediationService/ListRemediations": () => ({
      remediations: plans,
      noPlanReason: plans.length === 0 ? "No playbook matches." : "",
    }),
    "RemediationService/GetRemediation": (request) => {
      const remediation = find(request);
      const approval = remediation.decidedBy ? [entry(2n, "approved", remediation.decidedBy)] : [];
      return { remediation, audit: [entry(1n, "planned", "triflow"), ...approval] };
    },
    "RemediationService/ApproveRemediation": (request) => {
      const { planHash, approver, overrideGuards, overrideReason } = request as ApproveRemediationRequest;
      if (planHash !== find(request).planHash) throw new RpcError("failed_precondition", "plan_hash does not match");
      Object.assign(find(request), { state: RemediationState.VERIFYING, decidedBy: approver });
      if (overrideReason) find(request).overriddenGuards = overrideGuards;
      return {};
    },
    "RemediationService/RejectRemediation": (request) => {
      find(request).state = RemediationState.REJECTED;
      return {};
    },
    "RemediationService/ListPlaybooks": () => ({
      playbooks: [
        {
          name: "roll-back",
          description: "Roll back a bad deploy.",
          mode: Mode.AUTOMATIC,
          demoted: true,
          recovered: 3,
          notRecovered: 1,
          successRate: 0.75,
        },
        { name: "restart", mode: Mode.APPROVAL },
      ],
      error: 'playbooks.yaml:7: unknown action "reboot"',
    }),
    "RemediationService/GetStopSwitch": () => ({ stopSwitch }),
    "RemediationService/UpdateStopSwitch": ({ $typeName: _, ...fields }) => {
      stopSwitch = { ...fields, actor: "ada", updateTime: now() };
      return {};
    },
    "NotificationService/ListReceivers": () => ({
      receivers: [
        { name: "pager", kind: "alertmanager", lastSuccessTime: now() },
        { name: "chat", kind: "slack", pending: 2, error: "HTTP 503" },
      ],
    }),
    "NotificationService/TestReceivers": () => ({
      receivers: [{ name: "pager" }, { name: "chat", error: "HTTP 404" }],
    }),
  };
}
