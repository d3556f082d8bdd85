import { type ComponentChildren, Fragment } from "preact";

/** A table column. The first column contains the row's link. */
export interface Column<T> {
  title: string;
  cell: (row: T) => ComponentChildren;
  alignRight?: boolean;
  /** Marks a column of long text, which has a line of its own in a narrow table. */
  isText?: boolean;
  /** CSS width. A column without one takes the remaining space. */
  width?: string;
  /** Hides the column at viewport widths up to 900 px. */
  hideSmall?: boolean;
  /** Hides the column at viewport widths up to 1260 px. */
  hideMedium?: boolean;
}

/** A table with keyboard navigation: j and k move between rows, and Enter opens one. */
export function Table<T>({
  label,
  columns,
  rows,
  id,
  href,
  linkLabel,
  renderDetails,
}: {
  label: string;
  columns: Column<T>[];
  rows: readonly T[];
  id: (row: T) => string;
  /** Returns the row's link target. */
  href?: (row: T) => string;
  /** Returns the accessible name of the row's link. */
  linkLabel?: (row: T) => string;
  /** Returns the details of an expanded row, or a falsy value for a collapsed row. */
  renderDetails?: (row: T) => ComponentChildren;
}) {
  const responsiveClass = (c: Column<T>) => {
    if (c.hideMedium) return "hide-medium";
    return c.hideSmall ? "hide-small" : undefined;
  };

  const className = (c: Column<T>) =>
    [c.alignRight && "right", c.isText && "is-text", responsiveClass(c)].filter(Boolean).join(" ") || undefined;

  // A table that is too wide scrolls. Without links, it needs the focus for that.
  return (
    <div class="table-box" tabIndex={href ? undefined : 0}>
      <table class={href ? "table is-linked" : "table"} aria-label={label}>
        <colgroup>
          {columns.map((c) => (
            <col key={c.title} style={c.width ? { width: c.width } : undefined} class={responsiveClass(c)} />
          ))}
        </colgroup>
        <thead>
          <tr>
            {columns.map((c) => (
              <th key={c.title} scope="col" class={className(c)}>
                {c.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => {
            const details = renderDetails?.(row);

            return (
              <Fragment key={id(row)}>
                <tr>
                  {columns.map((c, i) => (
                    <td key={c.title} class={className(c)}>
                      {i === 0 && href ? (
                        <a data-row class="row-link" href={href(row)} aria-label={linkLabel?.(row)}>
                          {c.cell(row)}
                        </a>
                      ) : (
                        c.cell(row)
                      )}
                    </td>
                  ))}
                </tr>
                {details && (
                  <tr class="row-details">
                    <td colSpan={columns.length}>{details}</td>
                  </tr>
                )}
              </Fragment>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}

/** A button that loads the next page, if there is one. */
export function LoadMore({
  token,
  note,
  onMore,
  busy,
}: {
  token: string;
  note?: string;
  onMore: () => void;
  busy: boolean;
}) {
  if (!token) return null;

  return (
    <div class="more">
      <button type="button" class="button" onClick={onMore} disabled={busy}>
        {busy ? "Loading…" : "Show more"}
      </button>
      {note && <span class="section-note">{note}</span>}
    </div>
  );
}
