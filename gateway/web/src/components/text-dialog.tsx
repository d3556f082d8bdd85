import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import type { QueryResult } from "../query";
import { Dialog } from "./dialog";
import { QueryView } from "./states";

/** A dialog with a text to read and copy. children are further buttons. */
export function TextDialog({
  title,
  label,
  text,
  copyLabel,
  onClose,
  children,
}: {
  title: string;
  label: string;
  text: QueryResult<string>;
  copyLabel: string;
  onClose: () => void;
  children?: ComponentChildren;
}) {
  const field = useRef<HTMLTextAreaElement>(null);
  const [status, setStatus] = useState("");

  const copy = async () => {
    try {
      await navigator.clipboard.writeText(text.data!);
      setStatus("Copied.");
    } catch {
      // Browsers offer the clipboard only over HTTPS and on localhost.
      field.current?.select();
      setStatus("The clipboard is unavailable. Copy the selected text.");
    }
  };

  return (
    <Dialog title={title} wide onClose={onClose}>
      <QueryView query={text}>
        {(value) => (
          <label class="field">
            {label}
            <textarea ref={field} class="code" rows={20} readOnly value={value} />
          </label>
        )}
      </QueryView>
      <div class="dialog-foot">
        <span role="status" class="muted">
          {status}
        </span>
        {children}
        <button type="button" class="button is-primary" disabled={!text.data} onClick={copy}>
          {copyLabel}
        </button>
      </div>
    </Dialog>
  );
}
