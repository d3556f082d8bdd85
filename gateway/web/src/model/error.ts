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

/** What to do if a request finds no telemetry, by the message. No link is at fault then. */
const emptyResultAdvice: [RegExp, string][] = [
  [/matches no telemetry/, "Check the spelling, or select another time range."],
  [/no telemetry has been received/, "Send telemetry to this tenant. The Services page shows how."],
  [/the period has no /, "Select another time range."],
];

/** The labels of the fields whose names in the API say little in a form. */
const fieldLabels: Record<string, string> = {
  "link.from": "Entity",
  "link.to": "Other entity",
  content: "Text",
  duplicate_of: "Other incident",
};

/** Returns one sentence for each problem of an error, and one that says what to do, or "". */
export function describeError({ code, message, fields }: ApiError): { problems: string[]; advice: string } {
  const problems = fields.length > 0 ? fields.map((f) => describeLine(f) || describeViolation(f)) : [message];
  const specific = code === "not found" ? emptyResultAdvice.find(([pattern]) => pattern.test(message)) : undefined;

  return { problems: problems.map(sentence), advice: specific?.[1] ?? advice[code] ?? "" };
}

/** Describes a problem on a line of a submitted text, or returns "". The line replaces the path of the field. */
function describeLine({ field, description }: ApiError["fields"][number]): string {
  const [, line, problem] = /^(?:read policies: )?line (\d+): (.*)$/s.exec(description) ?? [];
  if (!problem || !/^content\b/.test(field)) return "";

  const name = /\.(\w+)$/.exec(field)?.[1];

  const text = (name ? `${name}: ${problem}` : problem)
    .replace(/^(\w+): (.+?), want /, "$1 is $2, but must be ")
    .replace("2^-56 to 1", "above 0 and at most 1");

  return `Line ${line}: ${text}`;
}

function describeViolation({ field, description }: ApiError["fields"][number]): string {
  // A path such as "rules[0].team" locates the problem, so it is kept.
  const label = fieldLabels[field] ?? (/^\w+$/.test(field) ? field.replaceAll("_", " ") : field);

  // The form has a checkbox in place of this field.
  const text = description.replace(" (allow_unknown accepts the name as it is)", "").replace(/^read policies: /, "");

  return /^(?:is|must|has|does|cannot) /.test(text) ? `${label} ${text}` : `${label}: ${text}`;
}

/** Capitalizes a text, unless it begins with a path or a name, and ends it with a full stop. */
export function sentence(text: string): string {
  const capitalized = text.replace(/^[a-z](?=[a-z]*[ :,])/, (letter) => letter.toUpperCase());
  return /[.!?]$/.test(capitalized) ? capitalized : `${capitalized}.`;
}
