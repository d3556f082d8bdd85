import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { type ApiError, toApiError } from "../api";
import { ErrorAlert } from "./states";
import { LoadMore } from "./table";

/** One page of results. token is empty on the last page. */
export interface ResultPage<T> {
  rows: T[];
  token: string;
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

const step = 100;

/** Reveals an already loaded list in increments. */
export function IncrementalList<T>({
  rows,
  children,
}: {
  rows: readonly T[];
  children: (rows: T[]) => ComponentChildren;
}) {
  const [shown, setShown] = useState(step);
  return (
    <>
      {children(rows.slice(0, shown))}
      <LoadMore token={shown < rows.length ? "more" : ""} onMore={() => setShown(shown + step)} busy={false} />
    </>
  );
}
