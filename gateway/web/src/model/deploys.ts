// Infers deploys from the times at which the versions of a service handled requests.

/** The start of a version's traffic. */
export interface Deploy {
  time: number;
  version: string;
  previousVersion: string;
}

/** Returns the times with requests, oldest first, each with its versions. */
function timeline(activity: Map<string, number[]>): [time: number, versions: string[]][] {
  const activeAt = new Map<number, string[]>();
  for (const [version, times] of activity)
    for (const t of times) activeAt.set(t, [...(activeAt.get(t) ?? []), version]);
  return [...activeAt].sort((a, b) => a[0] - b[0]);
}

/** Returns the period that contains every change of versions, or undefined if there is only one version. */
export function transitionPeriod(activity: Map<string, number[]>): { from: number; to: number } | undefined {
  const steps = timeline(activity);
  const differs = (a: string[], b = a) => a.join() !== b.join();

  const changing = steps.filter(
    ([, v], i) => v.length > 1 || differs(v, steps[i - 1]?.[1]) || differs(v, steps[i + 1]?.[1]),
  );

  return changing[0] && { from: changing[0][0], to: changing.at(-1)![0] };
}

/**
 * Returns the deploys, oldest first. activity holds the times with requests by version. A version that
 * returns is a deploy only if it replaces the others, so that a canary with few requests is reported once.
 */
export function inferDeploys(activity: Map<string, number[]>): Deploy[] {
  const steps = timeline(activity);

  return steps.flatMap(([time, versions], i) => {
    const before = steps[i - 1]?.[1];
    if (!before) return [];

    const replacesOthers = (version: string) => {
      const end = steps.findIndex(([, active], j) => j > i && !active.includes(version));
      const run = steps.slice(i, end < 0 ? undefined : end).slice(-minStepsAlone);
      return run.length === minStepsAlone && run.every(([, active]) => !before.some((v) => active.includes(v)));
    };

    const isFirstSeen = (version: string) => Math.min(...activity.get(version)!) === time;

    return versions
      .filter((v) => !before.includes(v))
      .filter((v) => isFirstSeen(v) || replacesOthers(v))
      .map((version) => ({ time, version, previousVersion: before.join(", ") }));
  });
}

/** With few requests, either of two versions can be alone for a step or two by chance. */
const minStepsAlone = 4;
