import { CopyButton } from "../../components/page";

/** A line for a shell, shown whole so that it can be read before it is run. */
export function Command({ line }: { line: string }) {
  return (
    <div class="answer-command">
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard must be able to scroll a long command */}
      <pre tabIndex={0}>{line}</pre>
      <CopyButton value={line} label="command" text="Copy command" />
    </div>
  );
}
