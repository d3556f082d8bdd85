import { expect, test } from "vitest";
import { isLineOfFrame } from "./span";

test.each([
  ["    at computeTax (/app/tax.js:88:12)", "computeTax (/app/tax.js:88)", true],
  ["    at other (/app/tax.js:8:12)", "computeTax (/app/tax.js:88)", false],
  ['  File "/app/tax.py", line 88, in compute', "compute (/app/tax.py:88)", true],
  ["\tat shop.Tax.compute(Tax.java:88)", "shop.Tax.compute (Tax.java:88)", true],
  ["   at Shop.Tax.Compute() in /src/Tax.cs:line 88", "Shop.Tax.Compute (/src/Tax.cs:88)", true],
  ["any line", "", false],
])("isLineOfFrame(%j, %j) is %s", (line, frame, want) => expect(isLineOfFrame(line, frame)).toBe(want));
