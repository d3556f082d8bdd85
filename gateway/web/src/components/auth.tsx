import { useState } from "preact/hooks";
import { caller } from "../api";
import { authError, setTenant, setToken } from "../auth";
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
  const { name, role } = useCaller() ?? {};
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

/** Returns the caller's identity, tenant and cluster access, or undefined until they are known. */
export function useCaller() {
  return useQuery("caller", (signal) => caller.getCaller({}, { signal })).data;
}

/** Shows the tenant. If authentication is disabled, clicking selects another. */
export function CurrentTenant() {
  const { role, tenant } = useCaller() ?? {};
  const [open, setOpen] = useState(false);
  if (!tenant) return null;
  const label = (
    <>
      <span class="sidebar-label">Tenant: </span>
      {tenant}
    </>
  );
  if (role)
    return (
      <span class="sidebar-tenant muted" title={`Tenant ${tenant}`}>
        {label}
      </span>
    );
  return (
    <>
      <button type="button" class="button sidebar-tenant" title="Switch tenant" onClick={() => setOpen(true)}>
        {label}
      </button>
      {open && (
        <Dialog title="Switch tenant" onClose={() => setOpen(false)}>
          <form
            class="form-stack"
            onSubmit={(e) => {
              e.preventDefault();
              setTenant(String(new FormData(e.currentTarget).get("tenant")));
            }}
          >
            <label>
              Tenant <input name="tenant" placeholder="default" pattern="(?!\.\.?$)[\w.\-]{1,64}" />
            </label>
            <p class="muted">
              Enter the X-Scope-OrgID with which the telemetry is sent. It applies to this browser tab.
            </p>
            <button type="submit" class="button is-primary">
              Switch
            </button>
          </form>
        </Dialog>
      )}
    </>
  );
}
