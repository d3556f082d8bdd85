import { expect, test } from "vitest";
import { diffKind, diffLines, errorsByLine, extractTraceId } from "./sampling";

const id = "0af7651916cd43dd8448eb211c80319c";

test("extracts a trace ID from pasted text", () => {
  for (const text of [
    id,
    ` ${id.toUpperCase()}\n`,
    `00-${id}-b7ad6b7169203331-01`,
    `http://triflow/traces/${id}?span=1`,
  ])
    expect(extractTraceId(text)).toBe(id);
  for (const text of ["", id.slice(1), `${id}0`, "checkout"]) expect(extractTraceId(text)).toBeUndefined();
});

test("groups validation errors by line", () => {
  const toApiError = {
    code: "invalid argument",
    message: "",
    retryable: false,
    fields: [
      { field: "content.policies[0].name", description: 'line 2: invalid name "A b"' },
      { field: "content.policies[0]", description: "line 2: rule is required" },
      { field: "content", description: 'read policies: line 7: unknown field "allways"' },
      { field: "author", description: "must be at most 256 bytes" },
    ],
  };

  expect([...errorsByLine(toApiError)]).toEqual([
    [2, 'invalid name "A b"; rule is required'],
    [7, 'unknown field "allways"'],
  ]);
});

test("classifies diff lines", () => {
  const lines = diffLines(
    "--- policies version 1\n+++ policies version 2\n@@ -1,2 +1,2 @@\n a\n-b\n+c\n\\ No newline at end of file\n",
  );

  expect(lines.map(diffKind)).toEqual(["head", "head", "head", "same", "removed", "added"]);
});
