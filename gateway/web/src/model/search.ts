// Trace search syntax: "operation=checkout min=200ms http.route=/cart".

export interface SearchFields {
  operation: string;
  min: string;
  max: string;
  /** Space-separated key=value pairs. */
  attribute: string;
}

/** Query parameters controlled by the search box. */
export const searchKeys = ["operation", "min", "max", "attribute"];

/** Accepted in the search box but displayed as filter chips. */
const timeKeys = ["from", "to"];

/** Quotes and escapes a value that contains whitespace or starts with a quote. */
function quoted(value: string): string {
  return /\s|^"/.test(value) ? `"${value.replace(/["\\]/g, "\\$&")}"` : value;
}

/** Splits text into raw tokens, with the key and unquoted value of each key=value pair. */
function tokenize(text: string): [word: string, key?: string, value?: string][] {
  const found = text.matchAll(/([^\s"=]+)=(?:"((?:[^"\\]|\\.)*)"|(\S*))|"[^"]*"|\S+/g);
  return Array.from(found, ([token, key, inner, plain]) => [token, key, inner?.replace(/\\(["\\])/g, "$1") ?? plain]);
}

/** Appends an attribute filter. */
export function withAttribute(line: string, key: string, value: string): string {
  return `${line} ${key}=${quoted(value)}`.trim();
}

/** Formats filters for the search box. */
export function searchText(f: SearchFields): string {
  const named = (["operation", "min", "max"] as const).filter((k) => f[k]).map((k) => `${k}=${quoted(f[k])}`);
  return [...named, f.attribute].filter(Boolean).join(" ");
}

/** Parses search text. A token without "=" is an operation name. */
export function parseSearch(text: string): Record<string, string> {
  const out: Record<string, string> = {};
  const rest: string[] = [];
  for (const [token, key, value] of tokenize(text)) {
    if (key === undefined) out.operation = token.replaceAll('"', "");
    else if (searchKeys.includes(key) || timeKeys.includes(key)) out[key] = value!;
    else rest.push(token);
  }
  if (rest.length) out.attribute = rest.join(" ");
  return out;
}

/** Returns unquoted key=value pairs, as the API expects. */
export function attributeList(text: string): string[] {
  return tokenize(text).map(([token, key, value]) => (key ? `${key}=${value}` : token));
}
