import type { Attribute } from "../model/attributes";

/** URL builders that filter for a value, exclude it, or group by its key. */
export interface AttributeLinks {
  include: (a: Attribute) => string;
  exclude: (a: Attribute) => string;
  groupBy: (a: Attribute) => string;
}

/** A collapsible attribute list. */
export function Attributes({
  title,
  list,
  links,
}: {
  title: string;
  list: readonly Attribute[];
  links?: AttributeLinks;
}) {
  return (
    <details class="attributes" open>
      <summary>{title}</summary>
      {list.length === 0 ? (
        <p class="muted">none</p>
      ) : (
        <dl class="parameters">
          {list.map((a) => (
            <div key={a.key}>
              <dt>
                {links ? (
                  <a href={links.groupBy(a)} title={`Count by ${a.key}`}>
                    {a.key}
                  </a>
                ) : (
                  a.key
                )}
              </dt>
              <dd>{links ? <LinkedValue a={a} links={links} /> : <code>{a.value}</code>}</dd>
            </div>
          ))}
        </dl>
      )}
    </details>
  );
}

function LinkedValue({ a, links }: { a: Attribute; links: AttributeLinks }) {
  return (
    <>
      <a href={links.include(a)} title={`Filter for this ${a.key}`}>
        <code>{a.value}</code>
      </a>{" "}
      <a href={links.exclude(a)} title={`Exclude this ${a.key}`} aria-label={`Exclude this ${a.key}`} class="muted">
        ≠
      </a>
    </>
  );
}
