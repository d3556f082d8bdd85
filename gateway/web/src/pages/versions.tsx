import { useState } from "preact/hooks";
import type { Document } from "../gen/triflow/sampling/v1/document_pb";
import { useLoad } from "../load";
import { diffKind, diffLines } from "../model/sampling";
import { millis } from "../model/time";
import { Ago, Section } from "../parts/page";
import { Sign } from "../parts/sign";
import { Empty, Show } from "../parts/states";
import { Table } from "../parts/table";
import { setQuery, useAddress, withQuery } from "../router";
import { documents } from "../sampling";
import { useInSight } from "../sight";

const name = "policies";

/** Policy version history, newest first, with diffs and rollback. */
export function Versions({ of: versions, onChange }: { of: Document[]; onChange: () => void }) {
  const chosen = useAddress().query.get("version");
  const version = versions.find((v) => String(v.version) === chosen);
  return (
    <>
      <Section title="Version history" flush note="Newest first">
        {versions.length === 0 ? <Empty title="No versions" /> : <VersionTable rows={versions} />}
      </Section>
      {version && <Version key={chosen} of={version} inForce={versions[0]!} onChange={onChange} />}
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
      open={(v) => `Version ${v.version}, view changes`}
      columns={[
        { title: "Version", width: "90px", cell: (v) => String(v.version) },
        { title: "Updated", width: "120px", cell: (v) => <Ago ms={millis(v.updateTime)} /> },
        { title: "Author", width: "180px", cell: (v) => v.author || <span class="dim">unknown</span> },
        { title: "Comment", cell: (v) => <span class="name">{v.comment}</span> },
      ]}
    />
  );
}

function Version({ of: v, inForce, onChange }: { of: Document; inForce: Document; onChange: () => void }) {
  const ref = useInSight();
  const [asks, setAsks] = useState(false);
  const back = async (author: string) => {
    await documents.rollbackDocument({ name, version: v.version, etag: inForce.etag, author });
    setQuery({ version: undefined }, "replace");
    onChange();
  };
  return (
    <div ref={ref}>
      <Section
        title={`Version ${v.version}`}
        note="Changes from the previous version"
        actions={
          <>
            {v.version !== inForce.version && (
              <button type="button" class="button" onClick={() => setAsks(true)}>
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
        {asks && (
          <Sign title={`Roll back to version ${v.version}?`} label="Roll back" run={back} onClose={() => setAsks(false)}>
            <p>The following changes will be applied. The current version remains in the history.</p>
            <Diff from={inForce.version} to={v.version} />
          </Sign>
        )}
      </Section>
    </div>
  );
}

/** The diff between two versions. If from is 0, compares with the preceding version. */
function Diff({ from, to }: { from: bigint; to: bigint }) {
  const loaded = useLoad(`diff ${from} ${to}`, (signal) =>
    documents.diffDocument({ name, fromVersion: from, toVersion: to }, { signal }),
  );
  return (
    <Show of={loaded} rows={4}>
      {({ diff }) =>
        diff === "" ? (
          <p class="dim">No changes.</p>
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
    </Show>
  );
}
