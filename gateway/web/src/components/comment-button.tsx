import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { submittedAuthor } from "../author";
import { AuthorField } from "./auth";
import { FormDialog, formText } from "./form-dialog";
import { TextField } from "./text-field";

/** A comment, and the name that its author has entered. Either may be empty. */
export interface SignedComment {
  comment: string;
  author: string;
}

/** Returns the values of CommentFields. */
export function submittedComment(form: FormData): SignedComment {
  return { comment: formText(form, "comment"), author: submittedAuthor(form) };
}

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
  onSubmit: (signed: SignedComment) => Promise<void>;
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
  onSubmit: (signed: SignedComment) => Promise<void>;
  onClose: () => void;
  children: ComponentChildren;
}) {
  return (
    <FormDialog title={title} label={label} onSubmit={(form) => onSubmit(submittedComment(form))} onClose={onClose}>
      <p>{children}</p>
      <CommentFields />
    </FormDialog>
  );
}

/** The optional fields for a comment and its author. */
export function CommentFields({ defaultValue }: { defaultValue?: string }) {
  return (
    <>
      <TextField label="Comment (optional)" name="comment" defaultValue={defaultValue} multiline />
      <AuthorField />
    </>
  );
}
