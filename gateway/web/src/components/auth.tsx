import { caller } from "../api";
import { authError, setToken } from "../auth";
import { useQuery } from "../query";
import { useStore } from "../store";
import { Dialog } from "./dialog";

/** Prompts for a token after an authentication failure. */
export function SignIn() {
  const reason = useStore(authError);
  if (!reason) return null;
  return (
    <Dialog title="Sign in" onClose={() => authError.set("")}>
      <form
        class="form-stack"
        onSubmit={(e) => {
          e.preventDefault();
          setToken(String(new FormData(e.currentTarget).get("token")).trim());
        }}
      >
        <p>Authentication required: {reason}.</p>
        <label>
          Token <input name="token" type="password" autocomplete="off" pattern="\s*[!-~]+\s*" required />
        </label>
        <p class="muted">The token is stored only in this browser tab.</p>
        <button type="submit" class="button is-primary">
          Sign in
        </button>
      </form>
    </Dialog>
  );
}

/** Shows the signed-in user, if authentication is enabled. Clicking signs out. */
export function CurrentUser() {
  const { name, role } = useQuery("caller", (signal) => caller.getCaller({}, { signal })).data ?? {};
  if (!name) return null;
  return (
    <button
      type="button"
      class="button"
      title={`Signed in as ${name} (role: ${role}). Click to sign out.`}
      onClick={() => setToken("")}
    >
      {name}
    </button>
  );
}
