// The pages of Settings that consist of one view.

import { SwitchTenantButton } from "../components/auth";
import { Page } from "../components/page";
import { ClusterView } from "./cluster";
import { Playbooks } from "./remediation/playbooks";
import { Receivers } from "./remediation/receivers";
import { Rules } from "./rules";
import { Tenants } from "./tenants";

export function NotificationsPage() {
  return (
    <Page title="Notifications">
      <Receivers />
      <Rules />
    </Page>
  );
}

export function PlaybooksPage() {
  return (
    <Page title="Playbooks">
      <Playbooks />
    </Page>
  );
}

export function TenantsPage() {
  return (
    <Page title="Tenants" actions={<SwitchTenantButton class="button">Switch tenant</SwitchTenantButton>}>
      <Tenants />
    </Page>
  );
}

export function ClusterPage() {
  return (
    <Page title="Cluster">
      <ClusterView />
    </Page>
  );
}
