import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { BlastRadiusSchema, Mode, RemediationState } from "../gen/triflow/remediation/v1/remediation_pb";
import { currentPlan, formatBlastRadius, planLabel } from "./plan";

const plan = (state: RemediationState, mode = Mode.APPROVAL) => ({ state, mode });

test("only plans in approval mode await approval", () => {
  const labels = [Mode.APPROVAL, Mode.RECOMMEND, Mode.AUTOMATIC].map(
    (mode) => planLabel(plan(RemediationState.PLANNED, mode))[1],
  );

  expect(labels).toEqual(["Awaiting approval", "Recommended", "Planned"]);
});

test("a later finished plan does not hide an unfinished one", () => {
  const plans = [plan(RemediationState.REFUSED), plan(RemediationState.PLANNED), plan(RemediationState.VERIFYING)];
  for (const n of [0, 1, 2, 3]) expect(currentPlan(plans.slice(0, n))).toBe(plans[n - 1]);
});

test("an unknown blast radius is not shown as zero", () => {
  expect(formatBlastRadius(create(BlastRadiusSchema))).toBe("Replicas unknown, traffic share unknown");
  expect(formatBlastRadius(create(BlastRadiusSchema, { affectedReplicas: 1, trafficShare: 0 }))).toBe(
    "1 replica affected, 0 % of traffic",
  );
});
