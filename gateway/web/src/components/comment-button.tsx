import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { FormDialog } from "./form-dialog";

/** A button that asks for confirmation and an optional comment. children describe the effect. */
export function CommentButton({
  label,
  title,
  small = false,
  onSubmit,
  children,
}: {
  label: string;
  title: string;
  small?: boolean;
  onSubmit: (comment: string) => Promise<void>;
  children: ComponentChildren;
}) {
  const [open, setOpen] = useState(false);

  return (
    <>
      <button type="button" class={small ? "button is-small" : "button"} onClick={() => setOpen(true)}>
        {label}
      </button>
      {open && (
        <FormDialog
          title={title}
          label={label}
          onSubmit={(form) => onSubmit(String(form.get("comment")).trim())}
          onClose={() => setOpen(false)}
        >
          <p>{children}</p>
          <label class="field">
            Comment (optional)
            <textarea name="comment" maxLength={1024} />
          </label>
        </FormDialog>
      )}
    </>
  );
}
