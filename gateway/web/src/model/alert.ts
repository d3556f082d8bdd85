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

/** Reports whether a report has a cause or a notable fact. Otherwise its title says why it has neither. */
export function hasFindings(report: Incident): boolean {
  const facts = [...viewOf(report).groups.flatMap((group) => group.facts), ...(report.difference?.facts ?? [])];
  return report.causes.length > 0 || facts.some((fact) => fact.notable);
}
