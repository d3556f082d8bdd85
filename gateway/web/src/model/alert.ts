// Interprets the alerts that Alertmanager or Grafana has sent.

import type { Alert } from "../gen/triflow/diagnosis/v1/alert_pb";
import type { Incident } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Tone } from "./labels";
import { millis } from "./time";
import { viewOf } from "./view";

/** The time after focusTime that the final analysis covers. See Alert.report in alert.proto. */
const settleMillis = 3 * 60_000;

/** Reports whether the analysis of an alert is final. */
export function isSettled({ analysisTime, focusTime }: Alert): boolean {
  return millis(analysisTime) >= millis(focusTime) + settleMillis;
}

export function alertStatus({ endTime, expired }: Alert): [Tone, string] {
  if (expired) return ["off", "Expired"];
  return endTime ? ["good", "Resolved"] : ["warn", "Firing"];
}

/** Returns the name of an alert. The label alertname is optional. */
export function alertName({ name }: Alert): string {
  return name || "Unnamed alert";
}

/** Returns, by the ID of each alert, the labels that tell it from the other alerts of its name: "instance=db-1". */
export function distinguishingLabels(alerts: Alert[]): Map<string, string[]> {
  const byName = new Map<string, Alert[]>();
  for (const alert of alerts) byName.set(alert.name, [...(byName.get(alert.name) ?? []), alert]);

  const found = new Map<string, string[]>();

  for (const { id, name, labels } of alerts) {
    const differs = ([label, value]: [string, string]) =>
      byName.get(name)!.some((other) => other.labels[label] !== value);

    // The severity has a column.
    const own = Object.entries(labels).filter((pair) => pair[0] !== "severity" && differs(pair));
    found.set(id, own.map((pair) => pair.join("=")).sort());
  }

  return found;
}

/** Reports whether a report has a cause or a notable fact. Otherwise its title says why it has neither. */
export function hasFindings(report: Incident): boolean {
  const facts = [...viewOf(report).groups.flatMap((group) => group.facts), ...(report.difference?.facts ?? [])];
  return report.causes.length > 0 || facts.some((fact) => fact.notable);
}
