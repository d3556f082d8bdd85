import { Fragment } from "preact";

/** A field with its values. An absent value is empty. */
interface ChangedField {
  path: string;
  before: string;
  after: string;
}

/** Changed fields, each with its old and its new value. It renders nothing for an empty list. */
export function Diff({ fields }: { fields: ChangedField[] }) {
  if (fields.length === 0) return null;

  return (
    <pre class="diff">
      {fields.map(({ path, before, after }) => (
        <Fragment key={path}>
          <span class="is-head">{before === after ? `${path} (a hidden part changes)` : path}</span>
          {before && <span class="is-removed">- {before}</span>}
          {after && <span class="is-added">+ {after}</span>}
        </Fragment>
      ))}
    </pre>
  );
}
