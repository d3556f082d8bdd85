import type { ComponentChildren } from "preact";
import { submittedAuthor } from "../author";
import { AuthorField } from "./auth";
import { FormDialog } from "./form-dialog";

/** Confirms an action that records its author. Closes on success and shows the error on failure. */
export function ConfirmDialog({
  title,
  label,
  onConfirm,
  onClose,
  children,
}: {
  title: string;
  /** Label of the submit button. */
  label: string;
  /** As onSubmit of FormDialog. */
  onConfirm: (author: string, form: FormData) => Promise<unknown>;
  onClose: () => void;
  children: ComponentChildren;
}) {
  return (
    <FormDialog
      title={title}
      label={label}
      onSubmit={(form) => onConfirm(submittedAuthor(form), form)}
      onClose={onClose}
    >
      {children}
      <AuthorField />
    </FormDialog>
  );
}
