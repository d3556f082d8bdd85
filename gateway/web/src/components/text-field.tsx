import { useId, useLayoutEffect, useRef } from "preact/hooks";
import { useDraft } from "../draft";
import { formatCount } from "../model/number";

/**
 * A form field whose text is a draft. It never cuts text: above the limit of the server, it says so and the form
 * cannot be submitted.
 */
export function TextField({
  label,
  name,
  defaultValue = "",
  placeholder,
  required,
  multiline = false,
  maxBytes = 1024,
}: {
  label: string;
  name: string;
  defaultValue?: string;
  placeholder?: string;
  required?: boolean;
  multiline?: boolean;
  /** The limit in UTF-8. */
  maxBytes?: number;
}) {
  const id = useId();
  const field = useRef<HTMLInputElement & HTMLTextAreaElement>(null);
  const [text, setText] = useDraft(name, defaultValue);
  const problem = describeExcess(text.trim(), maxBytes);

  useLayoutEffect(() => field.current?.setCustomValidity(problem), [problem]);

  const props = {
    id,
    ref: field,
    name,
    value: text,
    placeholder,
    required,
    "aria-invalid": problem !== "",
    "aria-describedby": `${id}-problem`,
    onInput: (e: { currentTarget: { value: string } }) => setText(e.currentTarget.value),
  };

  return (
    <div class="field">
      <label for={id}>{label}</label>
      {multiline ? <textarea rows={3} {...props} /> : <input autocomplete="off" {...props} />}
      <p id={`${id}-problem`} class="tone-bad" hidden={!problem} aria-live="polite">
        {problem}
      </p>
    </div>
  );
}

/** Says how many characters exceed a limit in bytes, or returns "". */
function describeExcess(text: string, maxBytes: number): string {
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(maxBytes));
  const excess = [...text.slice(read)].length;
  if (excess === 0) return "";

  const characters = excess === 1 ? "1 character" : `${formatCount(excess)} characters`;
  return `Remove ${characters}. The limit is ${formatCount(maxBytes)} bytes.`;
}
