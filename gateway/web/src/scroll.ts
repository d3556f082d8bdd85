import { useEffect, useRef } from "preact/hooks";

/** Returns a ref whose element scrolls into view on mount. */
export function useScrollIntoView() {
  const ref = useRef<HTMLDivElement>(null);
  useEffect(() => ref.current?.scrollIntoView({ block: "start" }), []);
  return ref;
}
