import { useRef, useState } from "preact/hooks";
import type { Bounds } from "../model/range";

/** The shortest drag that selects a period, in CSS pixels. */
const minDragPixels = 5;

/**
 * Follows the pointer over an element that spans a time axis, and reports each drag. pointed and selected are
 * positions from 0 to 1. handlers are the props of the element.
 */
export function useTimeSelection(axis: Bounds, onSelect: (selected: Bounds, e: PointerEvent) => void) {
  const [pointed, setPointed] = useState<number>();
  const start = useRef<number>(undefined);

  const box = (e: PointerEvent) => (e.currentTarget as Element).getBoundingClientRect();
  const positionOf = (e: PointerEvent) => Math.min(1, Math.max(0, (e.clientX - box(e).left) / box(e).width));
  const timeAt = (position: number) => axis.from + position * (axis.to - axis.from);

  const selectionTo = (end: number | undefined): Bounds | undefined => {
    if (start.current === undefined || end === undefined) return undefined;
    return { from: Math.min(start.current, end), to: Math.max(start.current, end) };
  };

  const clear = () => {
    start.current = undefined;
    setPointed(undefined);
  };

  const handlers = {
    onPointerDown: (e: PointerEvent) => {
      if (e.button !== 0) return;

      start.current = positionOf(e);
      (e.currentTarget as Element).setPointerCapture(e.pointerId);
    },
    onPointerMove: (e: PointerEvent) => setPointed(positionOf(e)),
    onPointerUp: (e: PointerEvent) => {
      const dragged = selectionTo(positionOf(e));
      clear();

      if (dragged && (dragged.to - dragged.from) * box(e).width >= minDragPixels) {
        onSelect({ from: timeAt(dragged.from), to: timeAt(dragged.to) }, e);
      }
    },
    onPointerLeave: clear,
    onPointerCancel: clear,
  };

  return { pointed, selected: selectionTo(pointed), handlers };
}
