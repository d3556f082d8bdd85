import { useState } from "preact/hooks";
import { toApiError } from "../api";
import { formatTimestamp } from "../model/time";

/** Returns the server's reason if it has refused policies because they drop every trace, or "". */
function dropAllReason(caught: unknown): string {
  return toApiError(caught).fields.find(({ field }) => field === "allow_drop_all")?.description ?? "";
}

/**
 * Confirms a change that drops every trace. guard runs a change, and returns false if the server asks for that
 * confirmation. The form then shows checkbox, and the user submits it again.
 */
export function useDropAllGuard() {
  const [reason, setReason] = useState("");

  const guard = async (form: FormData, change: (allowDropAll: boolean) => Promise<unknown>): Promise<boolean> => {
    try {
      await change(form.has("allowDropAll"));
      return true;
    } catch (caught) {
      if (!dropAllReason(caught)) throw caught;

      setReason(dropAllReason(caught));
      return false;
    }
  };

  const expiry = /expires at (\S+)$/.exec(reason)?.[1];

  const checkbox = reason !== "" && (
    <div class="conflict" role="alert">
      <p>
        <strong>
          These policies drop all traces
          {expiry && ` after a policy expires at ${formatTimestamp(Date.parse(expiry)).slice(0, 19)}`}.
        </strong>{" "}
        No new trace will be stored or exported{expiry && " from then on"}. Nothing has been changed yet.
      </p>
      <label class="check">
        <input type="checkbox" name="allowDropAll" />
        Drop all traces
      </label>
    </div>
  );

  return { guard, checkbox, reset: () => setReason("") };
}
