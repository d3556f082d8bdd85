import { useEffect, useRef } from "preact/hooks";

/** Returns a ref whose element scrolls into view on mount. */
export function useScrollIntoView() {
  const ref = useRef<HTMLDivElement>(null);
  useEffect(() => ref.current?.scrollIntoView({ block: "start" }), []);
  return ref;
}

/** Scrolls a row to the middle of its container unless it is fully visible. top and height are in pixels. */
export function revealRow(container: HTMLElement, top: number, height: number): void {
  const isAbove = top < container.scrollTop;
  const isBelow = top > container.scrollTop + container.clientHeight - height;
  if (isAbove || isBelow) container.scrollTop = top - container.clientHeight / 2;
}
