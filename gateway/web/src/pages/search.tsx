// Parts that the trace and log searches share.

import type { ComponentChildren } from "preact";
import { recentKeys, searchCompleter } from "../completion";
import { useResolvedName } from "../components/entity-picker";
import { QueryBar } from "../components/query-bar";
import { Empty } from "../components/states";
import { SearchAllTime } from "../components/time-range";
import { isShortTraceId } from "../model/palette";
import { rangeLabel } from "../model/range";
import {
  attributeKeys,
  hasNegation,
  type QueryError,
  type Signal,
  selectedService,
  withService,
} from "../model/search";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { useRoute, withQuery } from "../router";

/** The first example of each signal is the placeholder. */
const examples: Record<Signal, [query: string, meaning: string][]> = {
  traces: [
    ["duration>100ms http.route!=/health", "Slow traces; != and NOT exclude the traces that have such a span"],
    ["kind=client status=error span.duration>=50ms", "Conditions apply to the same span"],
    ["http.response.status_code>=500 OR event=exception", "Any attribute; =~ takes a regular expression"],
    ["operation=GET*", "* is a wildcard. Put values with spaces in quotes."],
    ["timeout", "Text in a service, operation, status message or exception"],
    ["{ kind = server } >> { status = error }", "TraceQL"],
  ],
  logs: [
    ["severity>=warn", "Warnings and errors"],
    ['"connection refused" NOT retry', "Text in the body or the exception, in any case"],
    ["http.response.status_code>=500 OR exception.type=*", "Any attribute; * is a wildcard"],
    ['k8s.pod.name!~"canary-.+"', "=~ and !~ take a regular expression"],
  ],
};

/** Returns the query in the URL. */
export const useSearchText = (): string => useRoute().query.get("q") ?? "";

/** The query bar of traces and logs, with examples of the syntax. */
export function SearchBar({
  signal,
  range,
  error,
  onSubmit,
  children,
}: {
  signal: Signal;
  range: PageRange;
  error: QueryError | undefined;
  onSubmit: (query: string) => void;
  children?: ComponentChildren;
}) {
  return (
    <div>
      <QueryBar
        label={`Search ${signal}`}
        value={useSearchText()}
        placeholder={examples[signal][0]![0]}
        complete={searchCompleter(signal, range)}
        error={error}
        onSubmit={onSubmit}
      >
        {children}
      </QueryBar>
      <details class="query-help">
        <summary>Query syntax</summary>
        <dl>
          {examples[signal].map(([q, meaning]) => (
            <div key={q}>
              <dt>
                <a href={withQuery({ q })}>
                  <code>{q}</code>
                </a>
              </dt>
              <dd>{meaning}</dd>
            </div>
          ))}
        </dl>
      </details>
    </div>
  );
}

/** The empty state of a search. It names the attributes that may be misspelled. */
export function NoMatches({ signal, range }: { signal: Signal; range: PageRange }) {
  const query = useSearchText();
  const used = attributeKeys(query);
  const known = useQuery(used.length > 0 ? `keys ${signal} ${range.key}` : "", () => recentKeys(signal, range)).data;
  const unknown = known?.length ? used.filter((key) => !known.includes(key)) : [];

  return (
    <Empty title={query ? `No matching ${signal}` : `No ${signal}`}>
      <p>Time range: {rangeLabel(range)}.</p>
      {selectedService(query) && <ServiceCorrections query={query} />}
      {isShortTraceId(query.trim()) && (
        <p>
          To find a trace by its ID, enter all 32 digits. Lists show only the first 8: select these to open the trace.
        </p>
      )}
      {unknown.map((key) => (
        <p key={key}>
          <code>{key}</code> is neither a built-in field nor an attribute of the newest {signal}. Check its spelling.
        </p>
      ))}
      {signal === "traces" && hasNegation(query) && (
        <p>
          A negated condition excludes every trace that has such a span. To negate a condition on one span, use TraceQL.
        </p>
      )}
      <SearchAllTime range={range} />
    </Empty>
  );
}

/** Offers the queries that work if a query has a label, an alias or a misspelling of a service. Searches match exactly. */
function ServiceCorrections({ query }: { query: string }) {
  const typed = selectedService(query);
  const answer = useResolvedName(typed);
  if (!answer || answer.resolved === typed) return null;

  const ids = answer.resolved ? [answer.resolved] : answer.suggestions.slice(0, 3).map((s) => s.id);

  return ids.map((id) => (
    <p key={id} class="name">
      Did you mean{" "}
      <a href={withQuery({ q: withService(query, id) })}>
        <code>{withService(query, id)}</code>
      </a>
      ?
    </p>
  ));
}
