import { useState } from "preact/hooks";
import { useReadOnly } from "../components/auth";
import { ConfirmDialog } from "../components/confirm-dialog";
import { RelativeTime, Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import type { Document } from "../gen/triflow/sampling/v1/document_pb";
import { diffKind, diffLines } from "../model/sampling";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { setQuery, useRoute, withQuery } from "../router";
import { documents } from "../sampling";
import { useScrollIntoView } from "../scroll";
import { useDropAllGuard } from "./drop-all";

const name = "policies";

/** Policy version history, newest first, with diffs and rollback. */
export function Versions({ versions, onChange }: { versions: Document[]; onChange: () => void }) {
  const selected = useRoute().query.get("version");
  const version = versions.find((v) => String(v.version) === selected);

  return (
    <>
      <Section
        title="Version history"
        flush
        note={
          Number(versions[0]?.version) > versions.length
            ? `The latest ${versions.length} versions are kept`
            : "Newest first"
        }
      >
        {versions.length === 0 ? <Empty title="No versions" /> : <VersionTable rows={versions} />}
      </Section>
      {version && <Version key={selected} version={version} activeSet={versions[0]!} onChange={onChange} />}
    </>
  );
}

function VersionTable({ rows }: { rows: Document[] }) {
  return (
    <Table
      label="Versions"
      rows={rows}
      id={(v) => String(v.version)}
      href={(v) => withQuery({ version: String(v.version) })}
      linkLabel={(v) => `Version ${v.version}, view changes`}
      columns={[
        { title: "Version", width: "90px", cell: (v) => String(v.version) },
        { title: "Updated", width: "120px", cell: (v) => <RelativeTime ms={millis(v.updateTime)} /> },
        { title: "Author", width: "180px", cell: (v) => v.author || <span class="muted">unknown</span> },
        { title: "Comment", cell: (v) => <span class="name">{v.comment}</span> },
      ]}
    />
  );
}

function Version({
  version: v,
  activeSet,
  onChange,
}: {
  version: Document;
  activeSet: Document;
  onChange: () => void;
}) {
  const ref = useScrollIntoView();
  const [confirming, setConfirming] = useState(false);
  const readOnly = useReadOnly();

  const dropAll = useDropAllGuard();

  const rollback = (author: string, form: FormData) =>
    dropAll.guard(form, async (allowDropAll) => {
      await documents.rollbackDocument({ name, version: v.version, etag: activeSet.etag, author, allowDropAll });
      setQuery({ version: undefined }, "replace");
      onChange();
    });

  return (
    <div ref={ref}>
      <Section
        title={`Version ${v.version}`}
        note="Changes from the previous version"
        actions={
          <>
            {!readOnly && v.version !== activeSet.version && (
              <button type="button" class="button" onClick={() => setConfirming(true)}>
                Roll back to this version
              </button>
            )}
            <button type="button" class="button" onClick={() => setQuery({ version: undefined })}>
              Close
            </button>
          </>
        }
      >
        <Diff from={0n} to={v.version} />
        {confirming && (
          <ConfirmDialog
            title={`Roll back to version ${v.version}?`}
            label="Roll back"
            onConfirm={rollback}
            onClose={() => setConfirming(false)}
          >
            <p>The following changes will be applied. The current version remains in the history.</p>
            <Diff from={activeSet.version} to={v.version} />
            {dropAll.checkbox}
          </ConfirmDialog>
        )}
      </Section>
    </div>
  );
}

/** The diff between two versions. If from is 0, compares with the preceding version. */
function Diff({ from, to }: { from: bigint; to: bigint }) {
  const result = useQuery(`diff ${from} ${to}`, (signal) =>
    documents.diffDocument({ name, fromVersion: from, toVersion: to }, { signal }),
  );

  return (
    <QueryView query={result} rows={4}>
      {({ diff }) =>
        diff === "" ? (
          <p class="muted">No changes.</p>
        ) : (
          <pre class="diff">
            {diffLines(diff).map((line, i) => (
              <span key={i} class={`is-${diffKind(line)}`}>
                {line}
              </span>
            ))}
          </pre>
        )
      }
    </QueryView>
  );
}
