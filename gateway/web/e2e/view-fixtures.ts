// Views of incidents, as the server builds them.

import { create } from "@bufbuild/protobuf";
import { FactKind, Tone } from "../src/gen/triflow/diagnosis/v1/diff_pb";
import {
  Certainty,
  FactGroupKind,
  type IncidentView,
  IncidentViewSchema,
} from "../src/gen/triflow/diagnosis/v1/view_pb";

/** Converts seconds since the start of the fixtures to a timestamp. */
type At = (seconds: number) => object;

/** The axis has 12 steps of 5 s, and the fault begins with the fifth. */
const steps = (before: number, during: number) => Array.from({ length: 12 }, (_, i) => (i < 4 ? before : during));

const error = "required field <b>currency</b> is missing";

function facts(at: At) {
  const failures = {
    before: "0 of 100",
    now: "96 of 200",
    tone: Tone.FAILED,
    series: { values: steps(0, 12), totals: steps(25, 25) },
  };

  return {
    deploy: {
      kind: FactKind.CHANGE,
      entityIds: ["cart"],
      onsetTime: at(20),
      row: { entity: "cart", signal: "Version", before: "1.9", now: "2.0", tone: Tone.CHANGE },
    },
    failures: {
      kind: FactKind.FAILURE,
      entityIds: ["cart"],
      onsetTime: at(20),
      source: { serviceId: "cart", spanName: "cart.Get" },
      row: { entity: "cart", signal: "Failed requests", detail: "status 500", ...failures },
    },
    logs: {
      kind: FactKind.LOG,
      entityIds: ["cart"],
      onsetTime: at(25),
      source: { serviceId: "cart", templateId: "0e" },
      row: {
        entity: "cart",
        signal: "Error logs",
        quote: error,
        before: "0",
        now: "96",
        tone: Tone.FAILED,
        series: { values: steps(0, 12) },
      },
    },
    locks: {
      kind: FactKind.METRIC,
      entityIds: ["cart-db"],
      source: { serviceId: "cart-db", metric: "db.locks" },
      row: {
        entity: "cart-db",
        signal: "Locks",
        before: "1",
        now: "38",
        tone: Tone.SLOW,
        series: { values: steps(1, 38), level: true },
      },
    },
    effect: {
      kind: FactKind.ENTRY,
      entityIds: ["frontend"],
      row: { entity: "frontend", signal: "Failed requests", ...failures },
    },
    works: {
      kind: FactKind.UNCHANGED,
      row: { entity: "ads", signal: "Mean time", before: "4 ms", now: "4 ms", series: { values: steps(4, 4) } },
    },
  };
}

/** A deploy of cart is the likely cause. */
export function deployView(at: At): IncidentView {
  const { deploy, failures, logs, locks, effect, works } = facts(at);
  const calls = { figure: "96 of 200", tone: Tone.FAILED };

  return create(IncidentViewSchema, {
    impact: {
      title: "48% of requests to frontend fail",
      figure: "48%",
      caption: "of requests to frontend fail",
      tone: Tone.FAILED,
      detail: "Status 502 on GET /cart and 1 more route",
      figures: [
        { signal: "Failed requests", before: "0 of 100", now: "96 of 200" },
        { signal: "Mean time", before: "20 ms", now: "200 ms" },
      ],
      routes: ["GET /cart", "POST /cart"].map((signal) => ({
        signal,
        before: "0 of 50",
        now: "48 of 100",
        tone: Tone.FAILED,
      })),
      entity: "frontend",
      entityId: "frontend",
    },
    certainty: Certainty.LIKELY,
    certaintyLabel: "Likely cause",
    candidates: [
      {
        entity: "cart",
        entityId: "cart",
        faultType: "bad_deploy",
        title: "Version 2.0 of cart",
        error,
        fullError: `DecodeError: record 7: ${error}`,
        frame: "load (/app/cart.js:12)",
        fact: failures,
        changeTime: at(20),
      },
    ],
    reasons: [
      { text: "The failures began with the deploy", met: true },
      { text: "No replica of 1.9 is left to compare" },
    ],
    step: {
      title: "Roll back cart to 1.9",
      detail: "Its logs name the field.",
      view: "logs",
      entity: "cart",
      entityId: "cart",
    },
    period: { startTime: at(20), endTime: at(60) },
    baseline: [{ startTime: at(-580), endTime: at(20) }],
    baselineLabel: "the last 10 healthy minutes",
    axis: { startTime: at(0), stepSeconds: 5, steps: 12 },
    chart: { title: "Requests to frontend", succeeded: steps(25, 11), slow: steps(0, 2), failed: steps(0, 12) },
    path: [
      { entity: "Clients", kind: "clients" },
      {
        entity: "frontend",
        entityId: "frontend",
        kind: "service",
        ...calls,
        caption: "requests fail",
        working: ["ads"],
      },
      { entity: "cart", entityId: "cart", kind: "service", ...calls, caption: "calls fail", candidate: 1 },
    ],
    groups: [
      { kind: FactGroupKind.CHANGED, label: "Changed", facts: [deploy], shown: 1 },
      { kind: FactGroupKind.ORIGIN, label: "Origin", facts: [failures, logs], shown: 2 },
      { kind: FactGroupKind.EFFECTS, label: "Effects", facts: [effect, locks], summary: "frontend fails." },
      { kind: FactGroupKind.STILL_WORKS, label: "Still works", facts: [works], shown: 1 },
    ],
    cohort: "All 96 failed requests have customer.id=acme.",
  });
}

/** The facts support cart and its database about equally. */
export function tiedView(at: At): IncidentView {
  const { failures, locks } = facts(at);
  const view = deployView(at);

  return create(IncidentViewSchema, {
    ...view,
    $typeName: undefined,
    certainty: Certainty.TWO_CANDIDATES,
    certaintyLabel: "Suspects",
    origin: "Calls from cart to cart-db are slow",
    candidates: [
      view.candidates[0]!,
      { entity: "cart-db", entityId: "cart-db", faultType: "slow_dependency", title: "cart-db is slow", fact: locks },
    ],
    path: [
      ...view.path,
      { entity: "cart-db", kind: "database", figure: "2 s", caption: "per call", tone: Tone.SLOW, candidate: 2 },
    ],
    groups: [
      { kind: FactGroupKind.ORIGIN, label: "For A", facts: [failures], shown: 1 },
      { kind: FactGroupKind.ORIGIN, label: "For B", facts: [locks], shown: 1 },
    ],
  });
}

/** An incident of an older version has sentences as facts. This one also has no cause and no step. */
export function oldView(at: At): IncidentView {
  const row = { signal: "frontend has sent no spans for 75 s. Before: 127 requests per minute." };

  return create(IncidentViewSchema, {
    impact: { title: "frontend has stopped reporting requests" },
    certainty: Certainty.UNKNOWN,
    certaintyLabel: "Cause unknown",
    period: { startTime: at(20), endTime: at(60) },
    groups: [{ kind: FactGroupKind.ORIGIN, label: "Unexplained", facts: [{ row }], shown: 1 }],
  });
}
