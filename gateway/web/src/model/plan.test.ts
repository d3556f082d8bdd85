import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import {
  BlastRadiusSchema,
  Mode,
  RemediationSchema,
  RemediationState,
} from "../gen/triflow/remediation/v1/remediation_pb";
import { currentPlan, describeRisk, formatBlastRadius, planLabel } from "./plan";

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

test("says what a plan affects, and whether it can be undone", () => {
  const rollback = { undoable: true, blastRadius: { affectedReplicas: 2, trafficShare: 0.24 } };
  const risk = (...steps: object[]) => describeRisk(create(RemediationSchema, { steps, verification: {} }));

  expect(risk(rollback)).toBe("Affects 2 replicas, with 24% of traffic. It is undone if it does not help.");
  expect(risk({ undoable: true }, {})).toBe("Only some steps can be undone.");
  expect(risk({})).toBe("It cannot be undone.");
});
