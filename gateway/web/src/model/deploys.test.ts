import { expect, test } from "vitest";
import { inferDeploys, transitionPeriod } from "./deploys";

/** Each word lists the versions with requests in one step. */
function deploys(timeline: string): string[] {
  const steps = timeline.split(" ");
  const times = (version: string) => steps.flatMap((active, i) => (active.includes(version) ? [i] : []));

  return inferDeploys(new Map([..."ab"].map((v) => [v, times(v)]))).map(
    (d) => `${d.previousVersion}>${d.version}@${d.time}`,
  );
}

test.each([
  ["a a - a", []],
  ["- - ab ab a a", []],
  ["a a ab b b", ["a>b@2"]],
  ["a - - b", ["a>b@3"]],
  ["a b b ab a a a a", ["a>b@1", "b>a@3"]],
  ["a ab a a ab a ab ab ab ab", ["a>b@1"]],
])("infers deploys from %s", (timeline, want) => expect(deploys(timeline)).toEqual(want));

test("finds the period in which versions change", () => {
  const activity = new Map([["a", [1, 2, 3, 4, 5, 6]]]);
  expect(transitionPeriod(activity)).toBeUndefined();
  expect(transitionPeriod(activity.set("b", [4]))).toEqual({ from: 3, to: 5 });
});
