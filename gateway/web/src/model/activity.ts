// The events, messages and notes of an incident as one list.

import {
  type Incident,
  type IncidentMessage,
  IncidentMessageKind,
  Severity,
  TimelineEventKind,
} from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { incidentSeverityLabels, messageLabels } from "./labels";
import { millis } from "./time";

export interface ActivityEntry {
  time: number;
  text: string;
  /** The text of a message. */
  message?: string;
  /** Whether the entry is folded at first, because the page says the same or it only explains the detection. */
  isMinor: boolean;
}

const minorKinds = [TimelineEventKind.CHANGE, TimelineEventKind.SYMPTOM, TimelineEventKind.LINK];

/** Returns the activity of an incident, latest first. */
export function activityOf({ timeline, messages, notes, live }: Incident): ActivityEntry[] {
  const entries: ActivityEntry[] = [];

  for (const { time, kind, description } of timeline) {
    if (kind === TimelineEventKind.NOTE) continue;
    entries.push({ time: millis(time), text: description, isMinor: minorKinds.includes(kind) });
  }

  const page = messages.find((m) => m.severity > Severity.INFO);
  for (const message of messages) {
    const text = message === page ? describePage(message, live) : describeMessage(message, live);
    const isMinor = message.kind === IncidentMessageKind.RESOLVED || message.severity === Severity.INFO;
    entries.push({
      time: millis(message.createTime ?? message.time),
      text,
      message: message.text || message.title,
      isMinor,
    });
  }

  for (const { time, actor, comment } of notes) {
    entries.push({ time: millis(time), text: `Note by ${actor}: ${comment}`, isMinor: false });
  }

  return entries.sort((a, b) => a.time - b.time).reverse();
}

const severityName = ({ severity }: IncidentMessage) => incidentSeverityLabels[severity][1].toLowerCase();

/** A message says nothing about its delivery, which depends on the receivers. */
function describePage(message: IncidentMessage, isLive: boolean): string {
  return `${isLive ? "Raised a page" : "Would have paged"} as ${severityName(message)}`;
}

function describeMessage(message: IncidentMessage, isLive: boolean): string {
  const kind = messageLabels[message.kind].toLowerCase();
  return `${isLive ? "Message" : "Would have sent a message"}: ${kind}, ${severityName(message)}`;
}
