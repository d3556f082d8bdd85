import { useState } from "preact/hooks";
import { diagnosis } from "../api";
import { useReadOnly } from "../components/auth";
import { ConfirmDialog } from "../components/confirm-dialog";
import { allowsUnknown, EntityPicker, names } from "../components/entity-picker";
import { FormDialog, formText } from "../components/form-dialog";
import { Page, Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView, Search } from "../components/states";
import { type Column, Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import { type Identity, type IdentityLink, IdentityLinkKind, type Relation } from "../gen/triflow/diagnosis/v1/diff_pb";
import { last, searchTimes } from "../model/range";
import { serviceLabel } from "../model/service";
import { useQuery } from "../query";
import { useTimeRange } from "../range";

const linkLabels: Record<IdentityLinkKind, string> = {
  [IdentityLinkKind.UNSPECIFIED]: "is linked to",
  [IdentityLinkKind.ALIAS]: "is an alias of",
  [IdentityLinkKind.DEPENDENCY]: "depends on",
};

/** The identity table: the entities that facts name, and the stored links between entities. */
export function IdentitiesPage() {
  const range = useTimeRange(last("15m"));

  const result = useQuery(`identities ${range.to}`, (signal) =>
    diagnosis.listIdentities({ endTime: searchTimes(range, Date.now()).endTime }, { signal }),
  );

  return (
    <Page title="Identities" actions={<TimeRangePicker range={range} />}>
      <QueryView query={result}>
        {({ identities, links }) => (
          <>
            <Links links={links} onChange={result.reload} />
            <Entities identities={identities} />
          </>
        )}
      </QueryView>
    </Page>
  );
}

function Entities({ identities }: { identities: Identity[] }) {
  const [filter, setFilter] = useState("");

  const matching = identities.filter(({ id, aliases, replicas }) => {
    const texts = [id, ...replicas, ...aliases.map((a) => a.name)].flatMap((name) => [name, serviceLabel(name)]);
    return texts.some((name) => name.toLowerCase().includes(filter.trim().toLowerCase()));
  });

  return (
    <>
      <div class="filters">
        <Search label="Filter by entity, alias or replica" value={filter} onInput={setFilter} />
      </div>
      <Section title="Entities" note="From the last 15 minutes of the time range" flush>
        {matching.length === 0 ? (
          <Empty title="No matching entities" />
        ) : (
          <IncrementalList rows={matching}>
            {(rows) => (
              <ul>
                {rows.map((identity) => (
                  <Entity key={identity.id} identity={identity} />
                ))}
              </ul>
            )}
          </IncrementalList>
        )}
      </Section>
    </>
  );
}

function Entity({ identity: { id, aliases, replicas, dependencies } }: { identity: Identity }) {
  return (
    <li class="identity">
      <h3>
        <ServiceName id={id} />
      </h3>
      <dl>
        <dt>Aliases</dt>
        <dd>
          <Relations relations={aliases} />
        </dd>
      </dl>
      <dl>
        <dt>Replicas</dt>
        <dd>{replicas.join(", ") || "–"}</dd>
      </dl>
      <dl>
        <dt>Dependencies</dt>
        <dd>
          <Relations relations={dependencies} />
        </dd>
      </dl>
    </li>
  );
}

function Relations({ relations }: { relations: Relation[] }) {
  if (relations.length === 0) return "–";

  return relations.map(({ name, evidence }) => (
    <div key={name}>
      <ServiceName id={name} /> <span class="secondary">{evidence}</span>
    </div>
  ));
}

function LinkText({ link }: { link: IdentityLink }) {
  return (
    <p class="name">
      <strong>{serviceLabel(link.from)}</strong> {linkLabels[link.kind]} <strong>{serviceLabel(link.to)}</strong>
      <span class="secondary">{link.evidence}</span>
    </p>
  );
}

function Links({ links, onChange }: { links: IdentityLink[]; onChange: () => void }) {
  const readOnly = useReadOnly();
  const [adding, setAdding] = useState(false);
  const [removing, setRemoving] = useState<IdentityLink>();

  const columns: Column<IdentityLink>[] = [{ title: "Link", cell: (link) => <LinkText link={link} /> }];
  if (!readOnly) {
    columns.push({
      title: "Action",
      alignRight: true,
      width: "110px",
      cell: (link) => (
        <button type="button" class="button is-small" onClick={() => setRemoving(link)}>
          Remove
        </button>
      ),
    });
  }

  const addButton = (
    <button type="button" class="button is-small" onClick={() => setAdding(true)}>
      Add link
    </button>
  );

  return (
    <Section title="Stored links" flush actions={!readOnly && addButton}>
      {links.length === 0 ? (
        <p class="table-note">
          No stored links. A link declares an alias or dependency that the telemetry does not show.
        </p>
      ) : (
        <IncrementalList rows={links} step={10}>
          {(rows) => <Table label="Stored links" rows={rows} id={(link) => link.id} columns={columns} />}
        </IncrementalList>
      )}
      {adding && <AddDialog onAdded={onChange} onClose={() => setAdding(false)} />}
      {removing && (
        <FormDialog
          title="Remove link"
          label="Remove"
          onSubmit={() => diagnosis.deleteIdentityLink({ id: removing.id }).then(onChange)}
          onClose={() => setRemoving(undefined)}
        >
          <LinkText link={removing} />
        </FormDialog>
      )}
    </Section>
  );
}

/** Returns the IDs or names of the two known entities that an alias would merge, or undefined. */
async function mergedEntities(link: { from: string; to: string }): Promise<{ from: string; to: string } | undefined> {
  const resolve = async (text: string) => (await names.resolveName({ text })).resolved;
  const [from, to] = await Promise.all([resolve(link.from), resolve(link.to)]);

  return from && to && from !== to ? { from, to } : undefined;
}

function AddDialog({ onAdded, onClose }: { onAdded: () => void; onClose: () => void }) {
  const [merge, setMerge] = useState<{ from: string; to: string }>();

  const submit = async (author: string, form: FormData) => {
    const link = { kind: Number(formText(form, "kind")), from: formText(form, "from"), to: formText(form, "to") };

    // A confirmation applies only to the entities that it names.
    const merged = link.kind === IdentityLinkKind.ALIAS ? await mergedEntities(link) : undefined;
    setMerge(merged);
    if (merged && formText(form, "merge") !== JSON.stringify(merged)) return false;

    await diagnosis.createIdentityLink({ link, author, allowUnknown: allowsUnknown(form) });
    onAdded();
    return true;
  };

  return (
    <ConfirmDialog title="Add link" label="Add" onConfirm={submit} onClose={onClose}>
      <EntityPicker label="Entity" name="from" required confirmsUnknown />
      <label class="field">
        Relation
        <select name="kind">
          {[IdentityLinkKind.ALIAS, IdentityLinkKind.DEPENDENCY].map((kind) => (
            <option key={kind} value={kind}>
              {linkLabels[kind]}
            </option>
          ))}
        </select>
      </label>
      <EntityPicker label="Other entity" name="to" required confirmsUnknown />
      {merge && (
        <div key={JSON.stringify(merge)} class="conflict" role="alert">
          <p class="name">
            <strong>Both entities have telemetry.</strong> This alias merges {serviceLabel(merge.from)} into{" "}
            {serviceLabel(merge.to)}: facts and causes will name only {serviceLabel(merge.to)} until you remove the
            link. Nothing has been changed yet.
          </p>
          <label class="check">
            <input type="checkbox" name="merge" value={JSON.stringify(merge)} />
            Merge these entities
          </label>
        </div>
      )}
    </ConfirmDialog>
  );
}
