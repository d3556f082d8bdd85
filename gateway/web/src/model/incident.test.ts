import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import {
  CauseKind,
  CauseSchema,
  ChangeKind,
  ChangeSchema,
  IncidentSchema,
  IncidentState,
  StatePosteriorSchema,
  TimelineEventKind,
} from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import {
  causeLabel,
  changeDetails,
  commitUrl,
  formatOffset,
  formatPosterior,
  impactChart,
  incidentMarkers,
  isOnPath,
  mapServices,
  nextStepsTitle,
  rankChanges,
} from "./incident";
import { timestamp } from "./time";

const call = (client: string, server: string) => ({ client, server });

test("names user-defined fault types", () => {
  expect(causeLabel({ serviceId: "api,namespace=shop", kind: CauseKind.CUSTOM, faultType: "cache_miss" })).toBe(
    "api (shop), cache miss",
  );
});

test("ranks an implicated change above closer ones", () => {
  const changes = [
    { service: "implicated", time: timestamp(0), implicated: true },
    { service: "far", time: timestamp(10_000) },
    { service: "near", time: timestamp(61_000) },
  ];

  const ranked = rankChanges(create(IncidentSchema, { startTime: timestamp(60_000), changes }));
  expect(ranked.map((c) => c.service)).toEqual(["implicated", "near", "far"]);
});

test("describes a rollout once", () => {
  const changes = ["api-0", "api-1"].map((instance) => ({ instance, version: "2.0", description: "Updated to 2.0" }));
  expect(rankChanges(create(IncidentSchema, { changes })).map(changeDetails)).toEqual([
    "Updated to 2.0 · api-0, api-1",
  ]);
});

test("formats offsets from the start", () => {
  expect([-20_400, 300, 90_000].map(formatOffset)).toEqual([
    "20 s before the start",
    "at the start",
    "1 min 30 s after the start",
  ]);
});

test("omits improbable states", () => {
  expect(formatPosterior(create(StatePosteriorSchema, { healthy: 0.2, failing: 0.799, unknown: 0.001 }))).toBe(
    "80 % failing, 20 % healthy",
  );
});

test("gives no probability for a state that was not assessed", () => {
  expect(formatPosterior(create(StatePosteriorSchema, { unknown: 1 }))).toBe("");
});

test("highlights only consecutive services of a path", () => {
  const calls = [call("api", "db"), call("api", "web"), call("web", "db"), call("job", "db")];
  expect(calls.map((c) => isOnPath(["db", "api", "web"], c))).toEqual([true, true, false, false]);
});

test("omits unrelated services from the map", () => {
  const cause = create(CauseSchema, { serviceId: "api", propagationPath: ["api", "web"] });
  expect(mapServices(cause, [call("api", "db"), call("web", "ads")])).toEqual(new Set(["api", "web", "db"]));
});

test("marks implicated changes, later deploys of the cause and the start of fixes", () => {
  const at = (seconds: number) => ({ seconds: BigInt(seconds) });
  const deploy = { kind: ChangeKind.DEPLOY, serviceId: "cart,namespace=shop" };

  const incident = create(IncidentSchema, {
    startTime: at(100),
    causes: [{ serviceId: deploy.serviceId }],
    changes: [
      { ...deploy, time: at(10), version: "1" },
      { ...deploy, time: at(99), version: "2", implicated: true },
      { ...deploy, time: at(150), version: "3" },
      { ...deploy, time: at(160), serviceId: "ads" },
    ],
    timeline: [
      { time: at(200), kind: TimelineEventKind.REMEDIATION, description: "Remediation started: Roll back" },
      { time: at(230), kind: TimelineEventKind.REMEDIATION, description: "Recovery verified: Roll back" },
    ],
  });

  expect(incidentMarkers(incident)).toEqual([
    { time: 99_000, label: "Deploy: cart 2" },
    { time: 150_000, label: "Deploy: cart 3" },
    { time: 200_000, label: "Fix: Roll back" },
  ]);
});

test("the next steps do not ask for the fix again after a verified recovery", () => {
  const title = (state: IncidentState, description: string) =>
    nextStepsTitle(create(IncidentSchema, { state, timeline: [{ kind: TimelineEventKind.REMEDIATION, description }] }));

  expect(title(IncidentState.RESOLVED, "Recovery verified: Roll back")).toBe("If it returns");
  expect(title(IncidentState.OPEN, "Recovery verified: Roll back")).toBe("Next steps");
  expect(title(IncidentState.RESOLVED, "Remediation did not help: Roll back")).toBe("Next steps");
});

test("an incident without a chart of its impact shows that of its evidence", () => {
  const incident = create(IncidentSchema, {
    impact: {},
    causes: [{ evidence: [{}, { chart: { title: "latency" } }] }],
  });

  expect(impactChart(incident)?.title).toBe("latency");
});

test("links only to commits over HTTP", () => {
  const urls = ["https://git.example/c", "javascript:alert(1)//https://", "//git.example/c"];
  expect(urls.map((url) => commitUrl(create(ChangeSchema, { url })))).toEqual([urls[0], "", ""]);
});
