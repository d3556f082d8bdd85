import type { ComponentChildren } from "preact";

/** A part of the page below the facts. Its title is in the column of the labels of the facts. */
export function Part({
  title,
  action,
  children,
}: {
  title: string;
  action?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <section class="incident-part" aria-label={title}>
      <h2>{title}</h2>
      <div class="incident-stack">{children}</div>
      {action}
    </section>
  );
}
