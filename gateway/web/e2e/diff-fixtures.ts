// Fixtures for facts and the identity table.

import {
  type CreateIdentityLinkRequest,
  type DeleteIdentityLinkRequest,
  type DiffRequest,
  FactKind,
  Tone,
} from "../src/gen/triflow/diagnosis/v1/diff_pb";
import { timestamp } from "../src/model/time";
import type { Handlers } from "./server";

const at = (time: string) => timestamp(Date.parse(`2026-01-02T${time}Z`));

export const difference = {
  period: { startTime: at("10:00:00"), endTime: at("10:01:00") },
  baseline: [{ startTime: at("09:50:00"), endTime: at("10:00:00") }],
  axis: { startTime: at("09:59:00"), stepSeconds: 30, steps: 4 },
  summary: "2 notable differences.",
  warnings: ["Changes are incomplete: timeout."],
  facts: [
    {
      kind: FactKind.FAILURE,
      text: '12 of 40 requests to cart fail: "<h1>Server error</h1>". Before: 0 of 400.',
      notable: true,
      onsetTime: at("10:00:05"),
      row: {
        entity: "cart",
        signal: "Failed requests",
        quote: "<h1>Server error</h1>",
        before: "0 of 400",
        now: "12 of 40",
        tone: Tone.FAILED,
        series: { values: [0, 0, 5, 7], totals: [20, 20, 20, 20] },
      },
      source: { serviceId: "cart", spanName: "cart.Get", traceIds: ["1".repeat(32)] },
    },
    {
      kind: FactKind.LOG,
      text: `cart logs 12 errors: "${"x".repeat(200)}". Before: none.`,
      notable: true,
      row: { entity: "cart", signal: "Error logs", quote: "x".repeat(200), before: "0", now: "12", tone: Tone.FAILED },
      source: { serviceId: "cart", templateId: "0e".repeat(8) },
    },
    // The facts of older versions have no row.
    { kind: FactKind.METRIC, text: "db.locks goes from 1 to 38.", source: { serviceId: "cart", metric: "db.locks" } },
    { kind: FactKind.UNCHANGED, text: "Requests that still work: frontend GET / (50)." },
  ],
};

export function diffHandlers(): Handlers {
  let links: { id: string }[] = [];

  const identities = [
    { id: "cart", replicas: ["cart-0"], dependencies: [{ name: "cart-db", evidence: "client spans" }] },
    { id: "cart-db", aliases: [{ name: "pg-exporter", evidence: "same address" }] },
  ];

  return {
    "DiagnosisService/Diff": (request) => {
      const facts = difference.facts.slice(0, (request as DiffRequest).limit || 3);
      return { difference: { ...difference, facts, omittedFacts: difference.facts.length - facts.length } };
    },
    "DiagnosisService/ListIdentities": () => ({ identities, links }),
    "DiagnosisService/CreateIdentityLink": (request) => {
      links.push({ ...(request as CreateIdentityLinkRequest).link, id: `link${links.length}` });
      return {};
    },
    "DiagnosisService/DeleteIdentityLink": (request) => {
      links = links.filter((link) => link.id !== (request as DeleteIdentityLinkRequest).id);
      return {};
    },
  };
}
