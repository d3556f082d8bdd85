import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { caller, ingestion } from "../api";
import { authError, setTenant, signInLink, signInOptions, signInWithToken, signOut } from "../auth";
import { storedName } from "../author";
import type { GetCallerResponse } from "../gen/triflow/gateway/v1/gateway_pb";
import { useQuery } from "../query";
import { useStore } from "../store";
import { Dialog } from "./dialog";
import { FormDialog } from "./form-dialog";
import { TextField } from "./text-field";
import "./auth.css";

/** Opens the sign-in dialog after an authentication failure. */
export function SignIn() {
  const reason = useStore(authError);
  return reason ? <SignInDialog reason={reason} /> : null;
}

function SignInDialog({ reason }: { reason: string }) {
  const options = useQuery("sign-in", signInOptions);
  const [tokenError, setTokenError] = useState("");
  if (options.loading) return null;
  const providers = options.data?.providers ?? [];
  // A first visit has no credential, which is not an error.
  const error = tokenError || options.data?.error || (reason.startsWith("missing token") ? "" : reason);

  const submit = (e: SubmitEvent) => {
    e.preventDefault();
    const token = String(new FormData(e.currentTarget as HTMLFormElement).get("token")).trim();
    signInWithToken(token).catch((caught: Error) => setTokenError(caught.message));
  };

  return (
    <Dialog title="Sign in" onClose={() => authError.set("")}>
      <form class="form-stack sign-in" onSubmit={submit}>
        {error && (
          <p class="sign-in-error" role="alert">
            Not signed in: {error}.
          </p>
        )}
        {providers.map((p, i) => (
          <a key={p.url} class="button is-primary" href={signInLink(p.url)} target="_self" autofocus={i === 0}>
            Sign in with {p.name}
          </a>
        ))}
        {providers.length > 0 && <p class="sign-in-divider muted">or</p>}
        <label class="field">
          Token
          <input
            name="token"
            type="password"
            autocomplete="off"
            pattern="\s*[!-~]+\s*"
            required
            autofocus={providers.length === 0}
          />
        </label>
        {options.data?.hasGeneratedToken && (
          <p class="muted">
            To print the token, run <code>triflow tools token</code> on the server, or in its container.
          </p>
        )}
        <button type="submit" class={providers.length > 0 ? "button" : "button is-primary"}>
          Sign in with a token
        </button>
        <p class="muted">The session applies to all tabs of this browser.</p>
      </form>
    </Dialog>
  );
}

/** Shows the signed-in user, if authentication is enabled. Clicking offers to sign out. */
export function CurrentUser() {
  const { name, role, tenant } = useCaller() ?? {};
  const [open, setOpen] = useState(false);
  if (!name) return null;

  return (
    <>
      <button type="button" class="button current-user" title={`Signed in as ${name}`} onClick={() => setOpen(true)}>
        {name}
      </button>
      {open && (
        <FormDialog title="Account" label="Sign out" onSubmit={signOut} onClose={() => setOpen(false)}>
          <p>
            Signed in as <strong>{name}</strong>. Role: {role}. Tenant: {tenant}.
          </p>
        </FormDialog>
      )}
    </>
  );
}

/** Prompts for the author of a change, unless the user is signed in. Read it with submittedAuthor. */
export function AuthorField() {
  if (useCaller()?.name !== "") return null;

  return (
    <TextField
      label="Your name (optional, recorded as unverified)"
      name="author"
      defaultValue={storedName()}
      maxBytes={128}
    />
  );
}

/** The latest answer. The page reloads when the user or the tenant changes. */
let knownCaller: GetCallerResponse | undefined;

/** Returns the caller's identity, tenant and cluster access, or undefined until they are known. */
export function useCaller() {
  // A component that appears later must not show the controls of another role while it asks again.
  knownCaller = useQuery("caller", (signal) => caller.getCaller({}, { signal })).data ?? knownCaller;
  return knownCaller;
}

/** Reports whether the caller is known to lack the operate role. Pages then hide controls that make changes. */
export function useReadOnly(): boolean {
  const role = useCaller()?.role;
  return Boolean(role && !role.split(", ").includes("operate"));
}

/** Reports whether the caller knows of a tenant other than the default one. */
export function useIsMultiTenant(): boolean {
  const { tenant, clusterAccess } = useCaller() ?? {};

  const known = useQuery(
    clusterAccess ? "tenant names" : "",
    (signal) => ingestion.listTenants({ allTenants: true }, { signal }),
    { intervalMillis: 60_000 },
  );

  // The list always has the entry "(other)", for the tenants beyond the limit.
  const hasOthers = known.data?.tenants.some((t) => t.name !== tenant && t.accepted > 0n);
  const isOnlyTenant = tenant === "default" && !hasOthers;
  return Boolean(tenant) && !isOnlyTenant;
}

/** Shows the tenant, unless "default" is the only one. Clicking selects another, if the caller can. */
export function CurrentTenant() {
  const { canSelectTenant, tenant } = useCaller() ?? {};
  if (!useIsMultiTenant()) return null;

  if (!canSelectTenant) return <span class="sidebar-tenant muted">Tenant: {tenant}</span>;
  return <SwitchTenantButton class="button sidebar-tenant">Tenant: {tenant}</SwitchTenantButton>;
}

/** A button that selects another tenant. It is hidden if authentication determines the tenant. */
export function SwitchTenantButton(props: { class: string; children: ComponentChildren }) {
  const isSelectable = useCaller()?.canSelectTenant;
  const [open, setOpen] = useState(false);
  if (!isSelectable) return null;

  return (
    <>
      <button type="button" class={props.class} title="Switch tenant" onClick={() => setOpen(true)}>
        {props.children}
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
