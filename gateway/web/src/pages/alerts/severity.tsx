import { Status } from "../../components/status";
import type { Alert } from "../../gen/triflow/diagnosis/v1/alert_pb";
import type { Tone } from "../../model/labels";

const tones = new Map<string, Tone>([
  ["critical", "bad"],
  ["warning", "warn"],
]);

/** The severity label of an alert, if it has one. The label can have any value. */
export function AlertSeverity({ alert: { labels } }: { alert: Alert }) {
  if (!labels.severity) return null;

  return <Status tone={tones.get(labels.severity.toLowerCase()) ?? "off"}>{labels.severity}</Status>;
}
