import { useState } from "preact/hooks";
import { toApiError } from "../api";

/** Reports whether the server has refused policies because they drop every trace. */
function isDropAll(caught: unknown): boolean {
  return toApiError(caught).fields.some(({ field }) => field === "allow_drop_all");
}

/**
 * Confirms a change that drops every trace. guard runs a change, and returns false if the server asks for that
 * confirmation. The form then shows checkbox, and the user submits it again.
 */
export function useDropAllGuard() {
  const [isAsked, setAsked] = useState(false);

  const guard = async (form: FormData, change: (allowDropAll: boolean) => Promise<unknown>): Promise<boolean> => {
    try {
      await change(form.has("allowDropAll"));
      return true;
    } catch (caught) {
      if (!isDropAll(caught)) throw caught;

      setAsked(true);
      return false;
    }
  };

  const checkbox = isAsked && (
    <div class="conflict" role="alert">
      <p>
        <strong>These policies drop all traces.</strong> No new trace will be stored or exported. Nothing has been
        changed yet.
      </p>
      <label class="check">
        <input type="checkbox" name="allowDropAll" />
        Drop all traces
      </label>
    </div>
  );

  return { guard, checkbox, reset: () => setAsked(false) };
}
