// Keyboard shortcuts: single keys and "g" chords, which are disabled while a text input has focus, and keys with
// Ctrl or Command.

import { useLayoutEffect, useRef } from "preact/hooks";

/**
 * Handlers by KeyboardEvent.key; "g o" means g, then o, and "Mod+k" is k with Ctrl or Command. A handler returns false to leave the event
 * unhandled.
 */
export type Bindings = Record<string, (e: KeyboardEvent) => unknown>;

const stack: { current: Bindings }[] = [];
let pending = "";
let pendingSince = 0;

const chordMillis = 1200;

/** The usual label of the key "Mod". */
export const modifierName = navigator.userAgent.includes("Mac") ? "⌘" : "Ctrl";

/** Binds keys while the component is mounted. The most recently mounted bindings take precedence. */
export function useKeys(bindings: Bindings): void {
  const ref = useRef(bindings);
  ref.current = bindings;
  // An ordinary effect runs after the paint, and would miss a key that is pressed at once.
  useLayoutEffect(() => {
    stack.push(ref);
    return () => void stack.splice(stack.indexOf(ref), 1);
  }, []);
}

/** Installs the keydown listener. Call once. */
export function startKeys(): void {
  document.addEventListener("keydown", (e) => {
    const hasModifier = e.metaKey || e.ctrlKey;
    if (e.defaultPrevented || e.altKey) return;
    if (isTextInput(e.target) && !hasModifier) {
      if (e.key === "Escape") (e.target as HTMLElement).blur();
      return;
    }

    // An open dialog owns the keyboard; it closes itself on Escape.
    if (document.querySelector("dialog[open]")) return;
    const name = hasModifier ? `Mod+${e.key}` : chord(e);
    for (let i = stack.length - 1; i >= 0; i--) {
      const handler = stack[i]!.current[name];
      if (!handler || handler(e) === false) continue;
      e.preventDefault();
      return;
    }
  });
}

function chord(e: KeyboardEvent): string {
  const first = pending && e.timeStamp - pendingSince < chordMillis ? pending : "";
  pending = "";
  if (first) return `${first} ${e.key}`;
  if (e.key === "g") {
    pending = e.key;
    pendingSince = e.timeStamp;
  }

  return e.key;
}

function isTextInput(target: EventTarget | null): boolean {
  if (!(target instanceof HTMLElement)) return false;
  if (target instanceof HTMLInputElement) return target.type !== "checkbox" && target.type !== "radio";
  return target instanceof HTMLTextAreaElement || target instanceof HTMLSelectElement || target.isContentEditable;
}

/** Moves the focus to the next or previous row of the page's list. */
export function moveRow(step: 1 | -1): void {
  const rows = [...document.querySelectorAll<HTMLElement>("main [data-row]")];
  if (rows.length === 0) return;
  const index = rows.indexOf(document.activeElement as HTMLElement);
  const initial = step > 0 ? 0 : rows.length - 1;
  const next = index < 0 ? initial : Math.min(rows.length - 1, Math.max(0, index + step));
  rows[next]!.focus();
  rows[next]!.scrollIntoView({ block: "nearest" });
}
