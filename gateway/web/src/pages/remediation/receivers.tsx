import { createClient } from "@connectrpc/connect";
import { useState } from "preact/hooks";
import { transport } from "../../api";
import { useReadOnly } from "../../components/auth";
import { RelativeTime, Section } from "../../components/page";
import { Empty, QueryView } from "../../components/states";
import { Status, StatusIcon } from "../../components/status";
import { type Column, Table } from "../../components/table";
import {
  NotificationService,
  type Receiver,
  type UnmatchedGroup,
} from "../../gen/triflow/remediation/v1/notification_pb";
import { millis } from "../../model/time";
import { useQuery } from "../../query";
import { alertHref } from "../alerts/links";
import { incidentHref } from "../incident/links";
import "./plan.css";

const notifications = createClient(NotificationService, transport);

const name = (r: Receiver) => <strong class="name">{r.name}</strong>;
const errorText = (r: Receiver) => <span class="tone-bad name">{r.error}</span>;

const statusColumns: Column<Receiver>[] = [
  { title: "Receiver", cell: (r) => <Description receiver={r} /> },
  { title: "Kind", width: "130px", hideSmall: true, cell: (r) => r.kind },
  { title: "Waiting", width: "90px", alignRight: true, cell: (r) => r.pending },
  {
    title: "Last delivery",
    width: "130px",
    alignRight: true,
    cell: (r) => <RelativeTime ms={millis(r.lastSuccessTime)} />,
  },
];

const testColumns: Column<Receiver>[] = [
  { title: "Receiver", cell: name },
  { title: "Test result", cell: (r) => <TestResult receiver={r} /> },
];

/** The name, selector and error share a column, so that each has room on a phone. */
function Description({ receiver }: { receiver: Receiver }) {
  return (
    <>
      {name(receiver)}
      {receiver.selector && (
        <p>
          <code class="name muted">{receiver.selector}</code>
        </p>
      )}
      {receiver.error && <p>{errorText(receiver)}</p>}
    </>
  );
}

function TestResult({ receiver }: { receiver: Receiver }) {
  if (receiver.error) return errorText(receiver);

  // The test of PagerDuty sends no message.
  return <Status tone="good">{receiver.kind === "pagerduty" ? "Token accepted" : "Delivered"}</Status>;
}

function UnmatchedNote({ receiver, group }: { receiver: Receiver; group: UnmatchedGroup }) {
  return (
    <p class="unrouted name">
      <StatusIcon tone="warn" /> {receiver.name} has no incident for the alert{" "}
      <a href={alertHref({ id: group.alertId })}>{group.alertName || group.alertId}</a> in the group{" "}
      <code>{group.key}</code>. The route of Triflow must have the same parents, matchers and <code>group_by</code> as
      the route that pages.
    </p>
  );
}

function useReceivers() {
  return useQuery("receivers", (signal) => notifications.listReceivers({}, { signal }), { intervalMillis: 10_000 });
}

/** Warns if the messages of an incident have not reached a receiver. */
export function DeliveryNote({ id }: { id: string }) {
  const { receivers = [], unroutedIncidentIds = [] } = useReceivers().data ?? {};

  if (unroutedIncidentIds.includes(id)) {
    return (
      <p>
        <StatusIcon tone="warn" /> Nobody was notified, because no <a href="/settings">receiver</a> selects this
        incident.
      </p>
    );
  }

  return receivers
    .filter((r) => r.undeliveredIncidentIds.includes(id))
    .map((r) => (
      <p key={r.name} class="name" role="status">
        <StatusIcon tone="warn" /> Messages of this incident have not reached <a href="/settings">{r.name}</a>:{" "}
        {r.error}. Triflow keeps trying.
      </p>
    ));
}

/** The notification receivers, with a button that sends a test to each. */
export function Receivers() {
  const list = useReceivers();

  const [tests, setTests] = useState(0);
  const test = useQuery(tests > 0 ? `test ${tests}` : "", (signal) => notifications.testReceivers({}, { signal }));
  const readOnly = useReadOnly();

  const button = !readOnly && (
    <button
      type="button"
      class="button"
      disabled={test.loading || !list.data?.receivers.length}
      onClick={() => setTests(tests + 1)}
    >
      Send test notification
    </button>
  );

  return (
    <Section title="Notification receivers" flush actions={button}>
      <QueryView query={list} rows={2}>
        {({ receivers }) =>
          receivers.length === 0 ? (
            <Empty title="No receivers">
              <p class="flag-list">
                Nobody is notified of incidents. Start Triflow with a URL for <code>--notify-alertmanager</code>,{" "}
                <code>--notify-slack</code> or <code>--notify-webhook</code>. With <code>--notify-slack-channel</code>{" "}
                or <code>--notify-pagerduty</code>, Triflow also adds its facts to the pages of{" "}
                <a href="/alerts">your own alerts</a>.
              </p>
            </Empty>
          ) : (
            <Table label="Receivers" rows={receivers} id={(r) => r.name} columns={statusColumns} />
          )
        }
      </QueryView>
      {list.data?.receivers.flatMap((receiver) =>
        receiver.unmatchedGroups.map((group) => (
          <UnmatchedNote key={`${receiver.name} ${group.key}`} receiver={receiver} group={group} />
        )),
      )}
      {list.data?.unroutedIncidentIds.map((id) => (
        <p key={id} class="unrouted">
          <StatusIcon tone="warn" /> No receiver selects the incident <a href={incidentHref(id)}>{id}</a>.
        </p>
      ))}
      <QueryView query={test} rows={2}>
        {({ receivers }) => <Table label="Test results" rows={receivers} id={(r) => r.name} columns={testColumns} />}
      </QueryView>
    </Section>
  );
}
