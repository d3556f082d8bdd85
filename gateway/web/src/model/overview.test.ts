import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { IncidentSchema } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { mostAffected, slowThresholdSeconds, timelineAxis } from "./overview";
import { timestamp } from "./time";

const minute = 60_000;

test("the timeline of a recording ends after its last incident, and a live one ends now", () => {
  const times = { startTime: timestamp(10 * minute), endTime: timestamp(12 * minute) };
  const axis = (live: boolean) => timelineAxis([create(IncidentSchema, { ...times, live })], undefined, 20 * minute);

  expect(axis(false)).toEqual({ from: 8 * minute, to: 13 * minute });
  expect(axis(true)).toEqual({ from: 8 * minute, to: 20 * minute });
});

test("charts the entity that the most incidents affect", () => {
  const incidents = ["jobs", "web", "", "web"].map((entityId) =>
    create(IncidentSchema, { view: { impact: { entityId } } }),
  );

  expect(mostAffected(incidents)).toBe("web");
});

test("slow steps do not raise the threshold", () => {
  expect(slowThresholdSeconds([0, 0.06, 0.06, 2, 2, 2])).toBeCloseTo(0.2);
  expect(slowThresholdSeconds([])).toBeCloseTo(0.1);
});
