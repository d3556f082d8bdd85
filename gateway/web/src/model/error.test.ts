import { expect, test } from "vitest";
import type { ApiError } from "../api";
import { describeError } from "./error";

const error = (code: string, message: string, fields: ApiError["fields"] = []) =>
  ({ code, message, fields, retryable: false }) as ApiError;

test("a message becomes a sentence with advice", () => {
  expect(describeError(error("not found", 'incident "a" not found'))).toEqual({
    problems: ['Incident "a" not found.'],
    advice: expect.stringMatching(/^Check the link/),
  });
});

test("field violations name their fields", () => {
  const fields = [
    { field: "end_time", description: "must be in the future" },
    { field: "link.to", description: '"paymnet" is unknown; did you mean "payment"?' },
    { field: "rules[0].team", description: "is too long" },
  ];

  expect(describeError(error("invalid argument", "", fields)).problems).toEqual([
    "End time must be in the future.",
    'Other entity: "paymnet" is unknown; did you mean "payment"?',
    "rules[0].team is too long.",
  ]);
});

test.each([
  ["content", 'read policies: line 3: unknown field "allways"', 'Line 3: unknown field "allways".'],
  ["content.policies[0].ratio", "line 2: 0, want 2^-56 to 1", "Line 2: ratio is 0, but must be above 0 and at most 1."],
  ["content.policies[0]", "line 2: rule is missing or unknown", "Line 2: rule is missing or unknown."],
])("a problem of %s starts with its line", (field, description, want) => {
  expect(describeError(error("invalid argument", "", [{ field, description }])).problems).toEqual([want]);
});

test.each([
  ['service "paymnt" matches no telemetry of the period or its baseline', /^Check the spelling/],
  ["no telemetry has been received", /^Send telemetry/],
])("the advice for %s does not blame the link", (message, want) => {
  expect(describeError(error("not found", message)).advice).toMatch(want);
});
