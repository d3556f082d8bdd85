// Ranks the destinations of the command palette.

export interface Command {
  /** The URL to open. */
  href: string;
  label: string;
  /** What the URL opens, such as "Service". */
  kind: string;
  /** Further text that a search matches. */
  detail?: string;
}

/** Returns the commands that contain every word of a text. Equal labels come first, then those that start with it. */
export function rankCommands(commands: Command[], text: string): Command[] {
  const typed = text.trim().toLowerCase();
  const words = typed.split(/[\s(),]+/);

  const rank = ({ label, detail = "" }: Command) => {
    const lower = label.toLowerCase();
    const isEqual = lower === typed || `${lower} (${detail.toLowerCase()})` === typed;
    return isEqual ? 0 : 2 - Number(lower.startsWith(typed));
  };

  return commands
    .filter(({ label, kind, detail = "" }) => {
      const all = `${label} ${detail} ${kind}`.toLowerCase();
      return words.every((word) => all.includes(word));
    })
    .sort((a, b) => rank(a) - rank(b));
}

/** Returns the trace ID in a text, such as a URL, a log line or a traceparent header, or "". */
export function traceIdIn(text: string): string {
  return /(?<![0-9a-f])[0-9a-f]{32}(?![0-9a-f])/.exec(text.toLowerCase())?.[0] ?? "";
}

/** Reports whether a text looks like the start of a trace ID, such as the 8 digits that lists show. */
export function isShortTraceId(text: string): boolean {
  return /^[0-9a-f]{8,31}$/i.test(text);
}
