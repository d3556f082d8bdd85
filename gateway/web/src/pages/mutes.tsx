import { useState } from "preact/hooks";
import { diagnosis, toApiError } from "../api";
import { submittedAuthor } from "../author";
import { AuthorField, useReadOnly } from "../components/auth";
import { allowsUnknown, EntityPicker, names } from "../components/entity-picker";
import { FormDialog, formText } from "../components/form-dialog";
import { Page, RelativeTime, Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { TextField } from "../components/text-field";
import { type Incident, IncidentState, type Mute } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { NameKind } from "../gen/triflow/gateway/v1/names_pb";
import { notifyChange } from "../live";
import { type MuteScope, muteLabel } from "../model/incident";
import { millis, timestamp } from "../model/time";
import { useQuery } from "../query";

const durationHours = { "1 hour": 1, "4 hours": 4, "1 day": 24, "3 days": 72, "1 week": 168, "4 weeks": 672 };

function MuteButton() {
  const [open, setOpen] = useState(false);
  if (useReadOnly()) return null;

  return (
    <>
      <button type="button" class="button" onClick={() => setOpen(true)}>
        Mute
      </button>
      {open && <MuteDialog scopes={[]} onClose={() => setOpen(false)} />}
    </>
  );
}

/** Creates a mute for one of the scopes or, without any, for a scope that the user enters. */
export function MuteDialog({ scopes, onClose }: { scopes: MuteScope[]; onClose: () => void }) {
  // The pickers ask about each unknown name. Only the server knows whether the names occur together.
  const [isUnmatched, setUnmatched] = useState(false);

  const create = async (form: FormData) => {
    const field = (name: string) => formText(form, name);
    const entered = { service: field("service"), namespace: field("namespace"), environment: field("environment") };

    await diagnosis.createMute({
      ...(scopes[Number(field("scope"))] ?? entered),
      reason: field("reason"),
      endTime: timestamp(Date.now() + Number(field("hours")) * 3_600_000),
      author: submittedAuthor(form),
      // The incident shows that its scope exists.
      allowUnknown: scopes.length > 0 || allowsUnknown(form),
    });
    notifyChange(ChangeKind.INCIDENT, "");
  };

  const submit = (form: FormData) =>
    create(form).catch((caught) => {
      setUnmatched(
        toApiError(caught).fields.some(({ description }) => description.includes("does not occur together")),
      );
      throw caught;
    });

  return (
    <FormDialog title="Mute incidents" label="Mute" onSubmit={submit} onClose={onClose}>
      <p>Incidents with a matching cause are still recorded. Their notifications and plans are held.</p>
      {scopes.length > 0 ? (
        <label class="field">
          Scope
          <select name="scope">
            {scopes.map((scope, i) => (
              <option key={i} value={i}>
                {muteLabel(scope)}
              </option>
            ))}
          </select>
        </label>
      ) : (
        <>
          <p class="muted">Enter at least one of service, namespace and environment. All that you enter must match.</p>
          <EntityPicker confirmsUnknown />
          <EntityPicker label="Namespace" name="namespace" kind={NameKind.NAMESPACE} confirmsUnknown />
          <EntityPicker label="Environment" name="environment" kind={NameKind.ENVIRONMENT} confirmsUnknown />
          {isUnmatched && (
            <label class="check unknown-name">
              <input type="checkbox" name="allowUnknown" />
              No telemetry has these names together. Use them anyway.
            </label>
          )}
        </>
      )}
      <label class="field">
        Duration
        <select name="hours">
          {Object.entries(durationHours).map(([label, hours]) => (
            <option key={hours} value={hours}>
              {label}
            </option>
          ))}
        </select>
      </label>
      <TextField label="Reason" name="reason" required multiline />
      <AuthorField />
    </FormDialog>
  );
}

function EndMuteButton({ mute }: { mute: Mute }) {
  const [open, setOpen] = useState(false);
  if (useReadOnly()) return null;

  const submit = async () => {
    await diagnosis.endMute({ id: mute.id });
    notifyChange(ChangeKind.INCIDENT, "");
  };

  return (
    <>
      <button type="button" class="button is-small" onClick={() => setOpen(true)}>
        End mute
      </button>
      {open && (
        <FormDialog title="End this mute?" label="End mute" onSubmit={submit} onClose={() => setOpen(false)}>
          <p class="name">{muteLabel(mute)}: notifications and plans resume, also for incidents that are open.</p>
        </FormDialog>
      )}
    </>
  );
}

/** Describes the mute of an incident, if it has one. */
export function MuteNote({ incident: { mute, state } }: { incident: Incident }) {
  if (!mute) return null;
  const active = state === IncidentState.OPEN;

  return (
    <div class="state-line name">
      <Status tone="off" soft>
        Muted
      </Status>
      <span class="user-text" role="status">
        {muteLabel(mute)}, by {mute.actor}: {mute.reason}
      </span>
      {active && (
        <span class="muted">
          Ends <RelativeTime ms={millis(mute.endTime)} />
        </span>
      )}
      {active && <EndMuteButton key={mute.id} mute={mute} />}
    </div>
  );
}

/** Lists the active mutes. */
export function MutesPage() {
  const result = useQuery("mutes", (signal) => diagnosis.listMutes({}, { signal }), {
    refreshOn: ChangeKind.INCIDENT,
    intervalMillis: 30_000,
  });

  return (
    <Page title="Mutes" actions={<MuteButton />}>
      <Section title="Mutes" flush note="Notifications and plans are held">
        <QueryView query={result} rows={3}>
          {({ mutes }) =>
            mutes.length === 0 ? (
              <Empty title="No active mutes">Mute a service or a namespace before planned work.</Empty>
            ) : (
              <MuteTable rows={mutes} />
            )
          }
        </QueryView>
      </Section>
    </Page>
  );
}

function MuteTable({ rows }: { rows: Mute[] }) {
  return (
    <Table
      label="Mutes"
      rows={rows}
      id={(m) => m.id}
      columns={[
        { title: "Mute", cell: (m) => <Description mute={m} /> },
        { title: "Created by", width: "180px", hideSmall: true, cell: (m) => <span class="name">{m.actor}</span> },
        { title: "Ends", width: "110px", hideSmall: true, cell: (m) => <RelativeTime ms={millis(m.endTime)} /> },
        { title: "Action", width: "110px", cell: (m) => <EndMuteButton mute={m} /> },
      ]}
    />
  );
}

/** The scope and the reason share a column, so that each has room on a phone. */
function Description({ mute }: { mute: Mute }) {
  const { id, service: text, namespace, environment } = mute;

  const matchesNothing = useQuery(
    `mute ${id}`,
    (signal) => names.resolveName({ text, namespace, environment }, { signal }),
    { intervalMillis: 30_000 },
  ).data?.matchesNothing;

  return (
    <>
      <strong class="name">{muteLabel(mute)}</strong>
      {matchesNothing && <p class="tone-warn name">No telemetry matches this mute, so nothing is muted now.</p>}
      <p class="user-text">{mute.reason}</p>
      <p class="muted name narrow-only">
        By {mute.actor}, ends <RelativeTime ms={millis(mute.endTime)} />
      </p>
    </>
  );
}
