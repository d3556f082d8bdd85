// The facets beside the searches of traces and logs.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { recentKeys } from "../completion";
import { Combobox } from "../components/combobox";
import { Icon } from "../components/icons";
import { QueryView } from "../components/states";
import type { FacetValue } from "../model/facets";
import { formatCount } from "../model/number";
import {
  attributeCondition,
  attributeName,
  conjuncts,
  rankMatches,
  type Signal,
  withEquality,
  without,
} from "../model/search";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { navigate, useRoute, withQuery } from "../router";
import { useSearchText } from "./search";

/** Puts facets beside the results. On a narrow screen they are above the results, and start collapsed. */
export function WithFacets({ facets, children }: { facets: ComponentChildren; children: ComponentChildren }) {
  const [open, setOpen] = useState(() => matchMedia("(min-width: 1101px)").matches);

  return (
    <div class={open ? "faceted is-open" : "faceted"}>
      <details class="facets" open={open} onToggle={(e) => setOpen(e.currentTarget.open)}>
        <summary>Facets</summary>
        {open && facets}
      </details>
      <div class="faceted-results">{children}</div>
    </div>
  );
}

const initialValues = 6;
const valuesPerStep = 20;

/** The values of one field. Selecting a value adds its condition to the query, and selecting it again removes it. */
export function Facet({
  title,
  values,
  conditionOf,
  labelOf = (value) => value || <span class="muted">Empty</span>,
  isFailure,
  action,
  note,
}: {
  title: string;
  values: FacetValue[];
  conditionOf: (value: string) => string;
  labelOf?: (value: string) => ComponentChildren;
  isFailure?: (value: string) => boolean;
  action?: ComponentChildren;
  note?: ComponentChildren;
}) {
  const query = useSearchText();
  const [shown, setShown] = useState(initialValues);
  const active = conjuncts(query);

  return (
    <section class="facet" aria-label={`Facet ${title}`}>
      <div class="facet-head">
        <h2>{title}</h2>
        {action}
      </div>
      {values.length === 0 && <p class="muted">No values</p>}
      <ul>
        {values.slice(0, shown).map(({ value, count }) => {
          const condition = conditionOf(value);
          const isActive = active.includes(condition);

          return (
            <li key={value}>
              <a
                class={isFailure?.(value) ? "mark-failed" : "mark-usual"}
                href={withQuery({
                  q: isActive ? without(query, condition) : withEquality(query, condition),
                  show: undefined,
                })}
                aria-current={isActive ? "true" : undefined}
                title={isActive ? `Remove ${condition}` : `Add ${condition}`}
              >
                <span class="facet-value">{labelOf(value)}</span> <span class="facet-count">{formatCount(count)}</span>
                <span class="facet-bar" style={{ width: `${(100 * count) / values[0]!.count}%` }} />
              </a>
            </li>
          );
        })}
      </ul>
      {values.length > shown && (
        <button type="button" class="text-action" onClick={() => setShown(shown + valuesPerStep)}>
          {formatCount(values.length - shown)} more
        </button>
      )}
      {note && <p class="muted">{note}</p>}
    </section>
  );
}

/** Counts the most frequent values of an attribute. other is the number of items with further values. */
export type AttributeCounter = (key: string, signal: AbortSignal) => Promise<{ values: FacetValue[]; other: bigint }>;

/** Returns the current URL with other attribute facets, each of which is a parameter "by". */
function withFacets(keys: string[]): string {
  const url = new URL(withQuery({ by: undefined }), location.href);
  for (const key of keys) url.searchParams.append("by", key);
  return url.pathname + url.search;
}

const maxSuggestions = 12;

/** The facets of the attributes in the URL, and a field that adds one. name identifies the search. */
export function AttributeFacets({
  signal,
  name,
  range,
  count,
}: {
  signal: Signal;
  name: string;
  range: PageRange;
  count: AttributeCounter;
}) {
  const keys = [...new Set(useRoute().query.getAll("by"))].filter(Boolean);
  const [typed, setTyped] = useState<string>();

  const known = useQuery(typed === undefined ? "" : `keys ${signal} ${range.key}`, () => recentKeys(signal, range));
  const suggested = rankMatches(known.data?.filter((key) => !keys.includes(key)) ?? [], (key) => key, typed ?? "");

  const add = (key: string) => {
    setTyped(undefined);
    if (key) navigate(withFacets([...keys, key]));
  };

  return (
    <>
      {keys.map((key) => (
        <AttributeFacet
          key={key}
          attribute={key}
          name={name}
          count={count}
          unit={signal === "traces" ? "spans" : "records"}
          removeHref={withFacets(keys.filter((other) => other !== key))}
        />
      ))}
      <div class="facet" onFocusIn={() => setTyped(typed ?? "")}>
        <Combobox
          key={keys.join()}
          label="Add a facet"
          placeholder="Attribute"
          defaultText=""
          options={suggested.slice(0, maxSuggestions).map((key) => ({ value: key, label: key }))}
          onInput={setTyped}
          onSelect={(option) => add(option.value)}
          onCommit={(text) => add(text.trim())}
        />
      </div>
    </>
  );
}

function AttributeFacet({
  attribute,
  name,
  count,
  unit,
  removeHref,
}: Record<"attribute" | "name" | "unit" | "removeHref", string> & { count: AttributeCounter }) {
  const result = useQuery(`facet ${attribute} ${name}`, (signal) => count(attribute, signal));

  const remove = (
    <a class="icon-button" href={removeHref} aria-label={`Remove the facet ${attribute}`}>
      <Icon name="close" />
    </a>
  );

  return (
    <>
      <QueryView query={result} rows={3}>
        {({ values, other }) => (
          <Facet
            title={attributeName(attribute)}
            values={values}
            conditionOf={(value) => attributeCondition(attribute, value)}
            action={remove}
            note={
              other > 0n ? `${formatCount(other)} ${unit} have other values` : unit === "spans" && "Counts of spans"
            }
          />
        )}
      </QueryView>
      {result.error && remove}
    </>
  );
}
