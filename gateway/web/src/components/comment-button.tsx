import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { FormDialog, formText } from "./form-dialog";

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
        <CommentDialog title={title} label={label} onSubmit={onSubmit} onClose={() => setOpen(false)}>
          {children}
        </CommentDialog>
      )}
    </>
  );
}

/** A dialog that asks for confirmation and an optional comment. children describe the effect. */
export function CommentDialog({
  label,
  title,
  onSubmit,
  onClose,
  children,
}: {
  label: string;
  title: string;
  onSubmit: (comment: string) => Promise<void>;
  onClose: () => void;
  children: ComponentChildren;
}) {
  return (
    <FormDialog title={title} label={label} onSubmit={(form) => onSubmit(formText(form, "comment"))} onClose={onClose}>
      <p>{children}</p>
      <CommentField />
    </FormDialog>
  );
}

/** The optional form field "comment". */
export function CommentField() {
  return (
    <label class="field">
      Comment (optional)
      <textarea name="comment" maxLength={1024} />
    </label>
  );
}
