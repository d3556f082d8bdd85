import type { Attribute } from "../model/attributes";

/** URL builders that filter for a value, exclude it, or group by its key. */
export interface Leads {
  same: (a: Attribute) => string;
  other: (a: Attribute) => string;
  values: (a: Attribute) => string;
}

/** A collapsible attribute list. */
export function Attributes({ title, list, leads }: { title: string; list: readonly Attribute[]; leads?: Leads }) {
  return (
    <details class="attributes" open>
      <summary>{title}</summary>
      {list.length === 0 ? (
        <p class="dim">none</p>
      ) : (
        <dl class="parameters">
          {list.map((a) => (
            <div key={a.key}>
              <dt>
                {leads ? (
                  <a href={leads.values(a)} title={`Count by ${a.key}`}>
                    {a.key}
                  </a>
                ) : (
                  a.key
                )}
              </dt>
              <dd>{leads ? <Led a={a} leads={leads} /> : <code>{a.value}</code>}</dd>
            </div>
          ))}
        </dl>
      )}
    </details>
  );
}

function Led({ a, leads }: { a: Attribute; leads: Leads }) {
  return (
    <>
      <a href={leads.same(a)} title={`Filter for this ${a.key}`}>
        <code>{a.value}</code>
      </a>{" "}
      <a href={leads.other(a)} title={`Exclude this ${a.key}`} aria-label={`Exclude this ${a.key}`} class="dim">
        ≠
      </a>
    </>
  );
}
