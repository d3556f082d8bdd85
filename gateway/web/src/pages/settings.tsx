// The pages of Settings that consist of one view.

import { SwitchTenantButton } from "../components/auth";
import { Page } from "../components/page";
import { TimeRangePicker } from "../components/time-range";
import { last } from "../model/range";
import { useTimeRange } from "../range";
import { ClusterView } from "./cluster";
import { ControlFaults } from "./control-flow";
import { Playbooks } from "./remediation/playbooks";
import { Receivers } from "./remediation/receivers";
import { Tenants } from "./tenants";

export function NotificationsPage() {
  return (
    <Page title="Notifications">
      <Receivers />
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

export function ControlFlowPage() {
  const range = useTimeRange(last("1h"));

  return (
    <Page title="Control flow" actions={<TimeRangePicker range={range} />}>
      <ControlFaults range={range} />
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
