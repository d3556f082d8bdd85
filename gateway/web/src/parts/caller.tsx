import { caller } from "../api";
import { useCell } from "../cell";
import { useLoad } from "../load";
import { use, wanted } from "../token";
import { Dialog } from "./dialog";

/** Prompts for a token after an authentication failure. */
export function SignIn() {
  const why = useCell(wanted);
  if (!why) return null;
  return (
    <Dialog title="Sign in" onClose={() => wanted.set("")}>
      <form
        class="decide"
        onSubmit={(e) => {
          e.preventDefault();
          use(String(new FormData(e.currentTarget).get("token")).trim());
        }}
      >
        <p>Authentication required: {why}.</p>
        <label>
          Token <input name="token" type="password" autocomplete="off" pattern="\s*[!-~]+\s*" required />
        </label>
        <p class="dim">The token is stored only in this browser tab.</p>
        <button type="submit" class="button is-primary">
          Sign in
        </button>
      </form>
    </Dialog>
  );
}

/** Shows the signed-in user, if authentication is enabled. Clicking signs out. */
export function Caller() {
  const { name, role } = useLoad("caller", (signal) => caller.getCaller({}, { signal })).data ?? {};
  if (!name) return null;
  return (
    <button type="button" class="button" title={`Signed in as ${name} (role: ${role}). Click to sign out.`} onClick={() => use("")}>
      {name}
    </button>
  );
}
