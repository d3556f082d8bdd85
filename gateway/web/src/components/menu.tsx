import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { useKeys } from "../keys";
import { Icon } from "./icons";

/** A button that unfolds further buttons. Selecting one, a click elsewhere and Escape fold them again. */
export function Menu({ label, children }: { label: string; children: ComponentChildren }) {
  const [open, setOpen] = useState(false);
  const root = useRef<HTMLDivElement>(null);
  const button = useRef<HTMLButtonElement>(null);

  // A dialog that an item opens returns the focus to the element that had it.
  const close = () => {
    setOpen(false);
    button.current?.focus();
  };

  useEffect(() => {
    const closeIfOutside = (e: Event) => {
      if (!root.current?.contains(e.target as Node)) setOpen(false);
    };

    document.addEventListener("pointerdown", closeIfOutside);
    document.addEventListener("focusin", closeIfOutside);

    return () => {
      document.removeEventListener("pointerdown", closeIfOutside);
      document.removeEventListener("focusin", closeIfOutside);
    };
  }, []);

  return (
    <div class="menu" ref={root}>
      <button
        type="button"
        class="button is-quiet"
        ref={button}
        aria-label={label}
        aria-expanded={open}
        onClick={() => setOpen(!open)}
      >
        <Icon name="more" />
      </button>
      {open && <Items onClose={close}>{children}</Items>}
    </div>
  );
}

function Items({ onClose, children }: { onClose: () => void; children: ComponentChildren }) {
  useKeys({ Escape: onClose });

  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents lint/a11y/noStaticElementInteractions: the clicks come from buttons
    <div class="menu-items" onClick={onClose}>
      {children}
    </div>
  );
}
