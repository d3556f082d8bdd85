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
