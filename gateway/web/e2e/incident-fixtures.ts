// API fixtures for an incident that a deploy has caused.

import {
  CauseKind,
  ChangeKind,
  type CreateMuteRequest,
  type DiagnoseRequest,
  IncidentMessageKind,
  IncidentState,
  type Rule,
  type SetDispositionRequest,
  Severity,
  type SubmitFeedbackRequest,
  type UpdateRulesRequest,
  Verdict,
} from "../src/gen/triflow/diagnosis/v1/diagnosis_pb";
import { timestamp } from "../src/model/time";
import type { Handlers } from "./server";
import { deployView } from "./view-fixtures";

/** at converts seconds since the start of the fixtures to a timestamp. */
export function incidentHandlers(at: (seconds: number) => object, traceId: string, anomaly: object): Handlers {
  const cause = {
    serviceId: "cart",
    kind: CauseKind.BAD_DEPLOY,
    faultType: "bad_deploy",
    confidence: 0.6,
    cohort: { key: "customer.id", value: "acme", serviceId: "cart" },
    evidence: [{ serviceId: "cart", trace: { traceId } }],
    propagationPath: ["cart", "frontend"],
  };

  const diagnosis = {
    title: "cart is slow",
    startTime: at(20),
    lastTime: at(60),
    services: ["cart", "frontend"],
    serviceIds: ["cart", "frontend"],
    verdict: Verdict.LIKELY,
    view: deployView(at),
    causes: [
      cause,
      { serviceId: "cart-db", kind: CauseKind.SLOW_DEPENDENCY, faultType: "slow_dependency", confidence: 0.2 },
    ],
    rejectedCauses: [{ serviceId: "frontend", kind: CauseKind.RETRY_STORM, reason: "Calls per request did not rise." }],
    changes: [
      ...[1, 2, 3, 4, 5].map((s) => ({ time: at(s), kind: ChangeKind.RESTART, serviceId: "frontend" })),
      {
        time: at(10),
        kind: ChangeKind.DEPLOY,
        serviceId: "cart",
        version: "2.0",
        previousVersion: "1.9",
        implicated: true,
        url: "https://git.example/cart/commit/4f2a",
      },
    ],
  };

  const incident = {
    ...diagnosis,
    id: "i1",
    live: true,
    state: IncidentState.OPEN,
    severity: Severity.WARNING,
    namespace: "shop",
    impact: {
      summary: "750 requests were slow.",
      serviceId: "frontend",
      operation: "GET /cart",
      harm: "slow",
      delay: { nanos: 180_000_000 },
    },
    history: {
      count: 2,
      incidents: [
        {
          id: "h2",
          startTime: at(-3600),
          endTime: at(-3300),
          feedback: { serviceId: "cart-db", kind: CauseKind.DISK, actor: "bo" },
        },
        {
          id: "h1",
          startTime: at(-7200),
          endTime: at(-7000),
          fix: "Roll back cart",
          fixVerified: true,
          notes: [{ actor: "bo", comment: "Check the volume first" }],
        },
      ],
    },
    timeline: [{ time: at(20), description: "The incident started." }],
    messages: [
      { time: at(30), kind: IncidentMessageKind.OPENED, severity: Severity.INFO, title: "cart is slow" },
      { time: at(55), kind: IncidentMessageKind.ESCALATED, severity: Severity.WARNING, text: "Text of the page" },
    ],
    anomalies: [anomaly],
  };

  const userAction = (request: object) => ({
    actor: "ada",
    time: at(70),
    comment: (request as { comment: string }).comment,
  });

  let feedback: object | undefined;
  let mute: object | undefined;
  let rules: Rule[] = [];

  return {
    "DiagnosisService/ListIncidents": () => ({
      incidents: [{ ...incident, mute }],
      analyzedTime: timestamp(Date.now()),
    }),
    "DiagnosisService/GetIncident": () => ({ incident: { ...incident, feedback, mute } }),
    "DiagnosisService/GetIncidentReport": () => ({ markdown: "# cart is slow\n\n100 % → café\n" }),
    "DiagnosisService/GetRules": () => ({ rules, etag: "e1" }),
    "DiagnosisService/UpdateRules": (request) => {
      rules = (request as UpdateRulesRequest).rules;
      return {};
    },
    "DiagnosisService/PreviewRules": () => ({
      comparedIncidents: 3,
      effects: [{ incidentId: "i1", title: "cart is slow", description: "Would not page: info instead of critical." }],
    }),
    "DiagnosisService/ListMutes": () => ({ mutes: mute ? [mute] : [] }),
    "DiagnosisService/CreateMute": (request) => {
      const { service, namespace, environment, reason, endTime } = request as CreateMuteRequest;
      mute = { id: "m1", service, namespace, environment, reason, endTime, actor: "ada" };
      return { mute };
    },
    "DiagnosisService/EndMute": () => {
      mute = undefined;
      return {};
    },
    "DiagnosisService/AcknowledgeIncident": (request) => ({
      incident: Object.assign(incident, { acknowledgement: userAction(request) }),
    }),
    "DiagnosisService/ResolveIncident": (request) => ({
      incident: Object.assign(incident, { state: IncidentState.RESOLVED, manualResolution: userAction(request) }),
    }),
    "DiagnosisService/AddNote": (request) => ({ incident: Object.assign(incident, { notes: [userAction(request)] }) }),
    "DiagnosisService/SetDisposition": (request) => {
      const { kind } = request as SetDispositionRequest;

      return {
        incident: Object.assign(incident, { disposition: kind ? { kind, action: userAction(request) } : undefined }),
      };
    },
    "DiagnosisService/Diagnose": (request) => ({
      diagnosis: {
        ...diagnosis,
        endTime: at(60),
        ...((request as DiagnoseRequest).service === "ads" && {
          title: "No symptoms found",
          causes: [],
          view: undefined,
        }),
      },
    }),
    "DiagnosisService/SubmitFeedback": (request) => {
      const { service, kind, comment } = request as SubmitFeedbackRequest;
      const confirmed = service === cause.serviceId;
      feedback = {
        confirmed,
        serviceId: service,
        kind: kind || cause.kind,
        comment,
        actor: "ann",
      };
      return {};
    },
  };
}
