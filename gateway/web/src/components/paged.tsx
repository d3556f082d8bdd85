import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { type ApiError, toApiError } from "../api";
import { type SearchTimes, searchTimes } from "../model/range";
import { type RefreshOptions, useQuery } from "../query";
import type { PageRange } from "../range";
import { ErrorAlert } from "./states";
import { LoadMore } from "./table";

/** One page of results. token is empty on the last page. */
export interface ResultPage<T> {
  rows: T[];
  token: string;
}

/** The number of empty pages after which a search waits for the user to continue. */
const maxEmptyPages = 10;

/**
 * Fetches the first page of a list in a time range, and returns the props of Paged as its data. Page
 * tokens require identical requests, so a relative range is resolved once for all pages.
 */
export function usePages<P extends ResultPage<unknown>>(
  key: string,
  range: PageRange,
  fetchPage: (request: SearchTimes & { pageToken: string }, signal?: AbortSignal) => Promise<P>,
  options?: RefreshOptions,
) {
  return useQuery(
    key && `${key} ${range.key}`,
    async (signal) => {
      const times = searchTimes(range, Date.now());

      // A search scans a limited number of items per page, so a page can be empty without being the last.
      const next = async (pageToken: string, abort?: AbortSignal) => {
        let page = await fetchPage({ ...times, pageToken }, abort);
        for (let n = 1; n < maxEmptyPages && page.token && page.rows.length === 0; n++)
          page = await fetchPage({ ...times, pageToken: page.token }, abort);
        return page;
      };

      return { first: await next("", signal), next };
    },
    options,
  );
}

/**
 * A server-paginated list. When the first page refreshes, all loaded pages are refetched and
 * replaced together, so the list stays expanded.
 */
export function Paged<T>({
  first,
  next,
  children,
}: {
  first: ResultPage<T>;
  next: (token: string) => Promise<ResultPage<T>>;
  children: (rows: T[]) => ComponentChildren;
}) {
  const [pages, setPages] = useState([first]);
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();
  const latest = useRef(0);

  const fetchPage = async (count: number) => {
    const requestId = ++latest.current;
    const fetched = [first];
    try {
      while (fetched.length < count && fetched.at(-1)!.token) fetched.push(await next(fetched.at(-1)!.token));
      if (requestId !== latest.current) return;
      setPages(fetched);
      setError(undefined);
    } catch (caught) {
      if (requestId === latest.current) setError(toApiError(caught));
    }
  };

  useEffect(() => {
    if (pages.length > 1) void fetchPage(pages.length);
  }, [first]);

  const onMore = async () => {
    setBusy(true);
    await fetchPage(pages.length + 1);
    setBusy(false);
  };

  const shown = pages.length === 1 ? [first] : pages;

  return (
    <>
      {children(shown.flatMap((p) => p.rows))}
      {error && <ErrorAlert error={error} onRetry={onMore} />}
      <LoadMore token={shown.at(-1)!.token} onMore={onMore} busy={busy} />
    </>
  );
}

/** Reveals an already loaded list in increments. */
export function IncrementalList<T>({
  rows,
  step = 100,
  children,
}: {
  rows: readonly T[];
  step?: number;
  children: (rows: T[]) => ComponentChildren;
}) {
  const [shown, setShown] = useState(step);

  return (
    <>
      {children(rows.slice(0, shown))}
      <LoadMore
        token={shown < rows.length ? "more" : ""}
        note={`${shown} of ${rows.length}`}
        onMore={() => setShown(shown + step)}
        busy={false}
      />
    </>
  );
}
