// The wording of failed requests.

import type { ApiError } from "../api";

/** What to do about an error, by its code. The messages of other codes say that themselves. */
const advice: Record<string, string> = {
  aborted: "Someone else has changed it. Check the current state, and try again.",
  "deadline exceeded": "Try again, or select a shorter time range.",
  "failed precondition": "Check the current state before you try again.",
  internal: "Try again. If the error remains, see the log of Triflow.",
  "not found": "Check the link and the tenant. Old data is deleted at the end of its retention.",
  "permission denied": "Ask an operator of Triflow for access.",
  "resource exhausted": "Try again later, or request less.",
  unavailable: "Try again in a moment. Settings > System shows the state of each service.",
  unimplemented: "Reload the page. The server may run another version.",
  unknown: "Try again. If the error remains, see the log of Triflow.",
};

/** The labels of the fields whose names in the API say little in a form. */
const fieldLabels: Record<string, string> = {
  "link.from": "Entity",
  "link.to": "Other entity",
  content: "Text",
  duplicate_of: "Other incident",
};

/** Returns one sentence for each problem of an error, and one that says what to do, or "". */
export function describeError({ code, message, fields }: ApiError): { problems: string[]; advice: string } {
  const problems = fields.length > 0 ? fields.map(describeViolation) : [message];
  return { problems: problems.map(sentence), advice: advice[code] ?? "" };
}

function describeViolation({ field, description }: ApiError["fields"][number]): string {
  // A path such as "rules[0].team" locates the problem, so it is kept.
  const label = fieldLabels[field] ?? (/^\w+$/.test(field) ? field.replaceAll("_", " ") : field);

  // The form has a checkbox in place of this field.
  const text = description.replace(" (allow_unknown accepts the name as it is)", "");

  return /^(?:is|must|has|does|cannot) /.test(text) ? `${label} ${text}` : `${label}: ${text}`;
}

/** Capitalizes a text, unless it begins with a path or a name, and ends it with a full stop. */
export function sentence(text: string): string {
  const capitalized = text.replace(/^[a-z](?=[a-z]*[ :,])/, (letter) => letter.toUpperCase());
  return /[.!?]$/.test(capitalized) ? capitalized : `${capitalized}.`;
}
