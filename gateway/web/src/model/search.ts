// Builds and completes queries for traces and logs. The server parses them; see
// docs/reference/query-syntax.md.

export type Signal = "traces" | "logs";

/** A built-in field. values lists its keywords, and op is its usual operator. */
export interface BuiltinField {
  name: string;
  description: string;
  op?: string;
  values?: string[];
}

const durations = ["100ms", "500ms", "1s", "5s"];

export const builtinFields: Record<Signal, BuiltinField[]> = {
  traces: [
    { name: "service", description: "Service name" },
    { name: "operation", description: "Span name" },
    { name: "status", description: "Span status", values: ["error", "ok"] },
    { name: "duration", description: "Duration of the trace", op: ">", values: durations },
    { name: "span.duration", description: "Duration of the span", op: ">", values: durations },
    { name: "kind", description: "Span kind", values: ["server", "client", "producer", "consumer", "internal"] },
    { name: "message", description: "Status message" },
    { name: "event", description: "Name of a span event" },
    { name: "root.service", description: "Service of the root span" },
    { name: "root.operation", description: "Name of the root span" },
    { name: "trace_id", description: "32 hex digits", values: [] },
  ],
  logs: [
    { name: "service", description: "Service name" },
    {
      name: "severity",
      description: "Severity level",
      op: ">=",
      values: ["error", "warn", "info", "debug", "trace", "fatal"],
    },
    { name: "body", description: "Part of the body", values: [] },
    { name: "event", description: "Event name" },
    { name: "template", description: "Template ID", values: [] },
    { name: "trace_id", description: "32 hex digits", values: [] },
    { name: "span_id", description: "16 hex digits", values: [] },
  ],
};

/** Matches the keys that are built-in fields or start with a scope. */
const reservedKey =
  /^(service(_?name)?|operation|name|span_(name|id)|(trace)?duration|status(message)?|error|message|kind|event(name)?|trace_id|severity(text|number)?|level|body|template|root(service)?name|and|or|not|(span|resource|root)\..*)$/i;

/** Quotes a value unless it consists of characters without special meaning. */
export function quote(value: string): string {
  if (/^[\w./:@-]+$/.test(value)) return value;

  return `"${value
    .replace(/["\\*]/g, "\\$&")
    .replaceAll("\n", "\\n")
    .replaceAll("\r", "\\r")}"`;
}

/** Returns a condition on a built-in field. */
export const condition = (field: string, value: string, op = "="): string => `${field}${op}${quote(value)}`;

/** Returns the name of an attribute in a query. */
export function attributeName(key: string): string {
  return /^\w[\w.-]*$/.test(key) && !reservedKey.test(key) ? key : JSON.stringify(key);
}

export const attributeCondition = (key: string, value: string, op = "="): string =>
  condition(attributeName(key), value, op);

/** Returns a TraceQL condition, which any span of a trace can satisfy. Each field is compared with a literal. */
export function anySpan(...comparisons: [field: string, literal: string][]): string {
  return `{ ${comparisons.map(([field, literal]) => `${field} = ${literal}`).join(" && ")} }`;
}

/** Adds a condition to a query, unless the query already has it. */
export function narrow(query: string, added: string): string {
  const text = query.trim();
  if (/\sor\s|\|\|/i.test(text.replace(/\([^()]*\)|\{[^{}]*\}/g, ""))) return `(${text}) ${added}`;
  return ` ${text} `.includes(` ${added} `) ? text : `${text} ${added}`.trim();
}

/** The part of a query that completion replaces. field is set if it is a value. */
export interface Slot {
  start: number;
  end: number;
  prefix: string;
  field?: string;
}

const string = `"(?:[^"\\\\]|\\\\.)*"?`;
const termPattern = new RegExp(`(${string}|[^\\s"(){}=<>!~|&]+)(?:(\\s*[=<>!~]+\\s*)(${string}|[^\\s(){}]*))?`, "g");

/** Reports whether the cursor is between the braces of TraceQL. */
export function inTraceql(text: string, cursor: number): boolean {
  return /(^|[^/])\{[^}]*$/.test(text.slice(0, cursor).replace(new RegExp(string, "g"), ""));
}

/** Returns the key or value at the cursor, or undefined inside a phrase. */
export function slotAt(text: string, cursor: number): Slot | undefined {
  for (const { 0: term, 1: key = "", 2: op, index } of text.matchAll(termPattern)) {
    const [keyEnd, end] = [index + key.length, index + term.length];
    if (cursor < index || cursor > end) continue;
    if (op && cursor >= keyEnd + op.length) {
      const start = keyEnd + op.length;
      return { start, end, prefix: text.slice(start, cursor).replace(/^"|"$/g, ""), field: key.replace(/^-/, "") };
    }

    const start = index + (key.startsWith("-") ? 1 : 0);
    return op || key.startsWith('"') ? undefined : { start, end, prefix: text.slice(start, cursor) };
  }

  return { start: cursor, end: cursor, prefix: "" };
}

/** Returns the unquoted attribute keys that a query compares, without their scopes. */
export function attributeKeys(text: string): string[] {
  return [...text.replace(/\{.*\}/g, "").matchAll(termPattern)]
    .filter(([, key, op]) => op && !key!.startsWith('"'))
    .map(([, key]) => key!.replace(/^-?(resource)?\.?/, ""))
    .filter((key) => !reservedKey.test(key) && !key.includes(":"));
}

/** Reports whether a query has a negated condition. */
export const hasNegation = (text: string): boolean => /![=~]|(^|[\s(])(NOT\b|[-!]\S)|\bstatus=ok\b/.test(text);

const tokenPattern = new RegExp(`${string}|[(){}]|\\s+|&&|\\|\\||(?:(?!&&|\\|\\|)[^\\s"(){}])+`, "g");

/** Splits a query at the spaces, && and || outside of quotes, parentheses and braces. It keeps && and || as words. */
function topLevelWords(text: string): string[] {
  const words = [""];
  let depth = 0;

  for (const [token] of text.matchAll(tokenPattern)) {
    if (token === "(" || token === "{") depth++;
    if (token === ")" || token === "}") depth--;

    if (depth > 0) words[words.length - 1] += token;
    else if (token === "&&" || token === "||") words.push(token, "");
    else if (token.trim() === "") words.push("");
    else words[words.length - 1] += token;
  }

  return words.filter(Boolean);
}

/** Returns the conditions that all matches of a query satisfy. A query with a top-level OR is one condition. */
export function conjuncts(text: string): string[] {
  const words = topLevelWords(text);
  if (words.some((word) => /^(or|\|\|)$/i.test(word)) || isStructural(text)) return [text.trim()];

  const found: string[] = [];
  for (const word of words) {
    if (/^(and|&&)$/i.test(word)) continue;

    // Spaces can surround an operator, and follow NOT.
    const continues = /(^|\s)NOT$|^[^"]*[=<>~]$/.test(found.at(-1) ?? "") || /^([=<>]|![=~])/.test(word);
    if (continues && found.length > 0) found[found.length - 1] += ` ${word}`;
    else found.push(word);
  }

  return found;
}

/** Reports whether a query is TraceQL with a structural operator or a pipeline, which only a list of traces supports. */
export function isStructural(text: string): boolean {
  return /\}[\s)]*(\|(?!\|)|[!&]?[<>~])/.test(text.replace(new RegExp(string, "g"), '""'));
}

/** Returns a query without one of its conjuncts. */
export function without(query: string, removed: string): string {
  return conjuncts(query)
    .filter((c) => c !== removed)
    .join(" ");
}

/** Adds a condition such as key=value to a query, in place of an equality with the same key. */
export function withEquality(query: string, added: string): string {
  const [key] = /^[\w.-]+=/.exec(added) ?? [];
  const replaced = conjuncts(query).find((c) => key && c.startsWith(key) && topLevelWords(c).length === 1);
  return narrow(replaced ? without(query, replaced) : query, added);
}

/** Returns the condition of a query that selects a service, if it has exactly one. */
export function serviceCondition(text: string): string {
  const pattern = new RegExp(`^service\\s*=\\s*(${string}|[^\\s~"]\\S*)$`);
  const found = conjuncts(text).filter((c) => pattern.test(c));
  return found.length === 1 ? found[0]! : "";
}

/** Returns the unquoted value of the condition that serviceCondition finds, or "". */
export function selectedService(text: string): string {
  return serviceCondition(text)
    .replace(/^service\s*=\s*"?|"$/g, "")
    .replace(/\\(.)/g, "$1");
}

/** Returns a query that selects a service instead of the one that it selects, or none if service is "". */
export function withService(text: string, service: string): string {
  const current = serviceCondition(text);
  const next = service && condition("service", service);
  if (!current) return next ? narrow(text, next) : text;

  return conjuncts(text)
    .map((c) => (c === current ? next : c))
    .filter(Boolean)
    .join(" ");
}

/** A syntax error at a zero-based character index. */
export interface QueryError {
  index: number;
  message: string;
}

/** Parses the description of a syntax error in a search, or in PromQL on one line. */
export function parseQueryError(description: string): QueryError | undefined {
  const [, character, column, message] = /^(?:character (\d+)|1:(\d+): parse error): (.*)$/s.exec(description) ?? [];
  return message === undefined ? undefined : { index: Number(character ?? column) - 1, message };
}

/** Returns the candidates that contain prefix in any case. Those that start with it come first. */
export function rankMatches<T>(candidates: T[], text: (candidate: T) => string, prefix: string): T[] {
  const position = (c: T) => text(c).toLowerCase().indexOf(prefix.toLowerCase());
  return candidates.filter((c) => position(c) >= 0).sort((a, b) => Math.sign(position(a)) - Math.sign(position(b)));
}
