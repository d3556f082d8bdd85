import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import {
  CauseKind,
  ChangeSchema,
  IncidentSchema,
  StatePosteriorSchema,
} from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { causeLabel, changeDetails, commitUrl, formatOffset, formatPosterior, isOnPath, rankChanges } from "./incident";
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

test("links only to commits over HTTP", () => {
  const urls = ["https://git.example/c", "javascript:alert(1)//https://", "//git.example/c"];
  expect(urls.map((url) => commitUrl(create(ChangeSchema, { url })))).toEqual([urls[0], "", ""]);
});
