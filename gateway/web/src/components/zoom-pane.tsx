import { select } from "d3-selection";
import { zoom, zoomIdentity } from "d3-zoom";
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import type { Point } from "../model/graph";
import { Icon } from "./icons";

const margin = 14;
/** Below this scale text cannot be read, so a larger drawing starts with a part of it, at partScale. */
const minReadableScale = 0.55;
const partScale = 0.8;
const zoomStep = 1.4;

/**
 * Shows SVG content that the user can drag, pinch, and zoom with the buttons or with Ctrl and the wheel. It returns
 * to its initial view when subject or its own size changes.
 */
export function ZoomPane({
  label,
  width,
  height,
  center,
  subject,
  children,
}: {
  label: string;
  /** The size of the content. */
  width: number;
  height: number;
  /** The point to show if the content does not fit. It defaults to the middle of the left edge. */
  center: Point | undefined;
  subject: string;
  children: ComponentChildren;
}) {
  const svg = useRef<SVGSVGElement>(null);
  const content = useRef<SVGGElement>(null);

  const behavior = useMemo(
    () =>
      zoom<SVGSVGElement, unknown>()
        .scaleExtent([0.05, 3])
        // Without a modifier, the wheel scrolls the page.
        .filter((e) => (e.type === "wheel" ? e.ctrlKey || e.metaKey : !e.button))
        .clickDistance(4)
        .on("zoom", (e) => content.current?.setAttribute("transform", e.transform.toString())),
    [],
  );

  const pane = () => select(svg.current!);

  const fit = (minScale: number) => {
    const { clientWidth, clientHeight } = svg.current!;

    const wholeScale = Math.min(1, (clientWidth - 2 * margin) / width, (clientHeight - 2 * margin) / height);
    const scale = wholeScale >= minScale ? wholeScale : partScale;

    // Center the content if it fits. Otherwise center the point, but leave no gap at an edge.
    const offset = (available: number, size: number, at: number) => {
      const slack = available - size * scale;
      return slack >= 0 ? slack / 2 : Math.min(margin, Math.max(slack - margin, available / 2 - at * scale));
    };

    const [x, y] = [offset(clientWidth, width, center?.x ?? 0), offset(clientHeight, height, center?.y ?? height / 2)];
    behavior.transform(pane(), zoomIdentity.translate(x, y).scale(scale));
  };

  useLayoutEffect(() => {
    pane().call(behavior);

    const observer = new ResizeObserver(() => svg.current && fit(minReadableScale));
    observer.observe(svg.current!);
    return () => observer.disconnect();
  }, [subject, width, height]);

  // The keyboard can focus a link that is outside the pane.
  const reveal = (e: FocusEvent) => {
    const target = e.target as Element;
    const [box, view] = [target.getBoundingClientRect(), svg.current!.getBoundingClientRect()];

    const isInside =
      box.left >= view.left && box.right <= view.right && box.top >= view.top && box.bottom <= view.bottom;

    if (isInside || !target.matches(":focus-visible")) return;

    const middle = new DOMPoint(box.x + box.width / 2, box.y + box.height / 2);
    const { x, y } = middle.matrixTransform(content.current!.getScreenCTM()!.inverse());
    behavior.translateTo(pane(), x, y);
  };

  const buttons = [
    { name: "Zoom in on the graph", icon: "plus", action: () => behavior.scaleBy(pane(), zoomStep) },
    { name: "Zoom out of the graph", icon: "minus", action: () => behavior.scaleBy(pane(), 1 / zoomStep) },
    { name: "Fit the whole graph", icon: "fit", action: () => fit(0) },
  ] as const;

  return (
    <div class="zoom-pane" style={{ "--content-height": `${height + 2 * margin}px` }}>
      {/* biome-ignore lint/a11y/useSemanticElements: an SVG element cannot be a fieldset */}
      <svg ref={svg} role="group" aria-label={label} onFocusIn={reveal}>
        <g ref={content}>{children}</g>
      </svg>
      <div class="zoom-buttons">
        {buttons.map(({ name, icon, action }) => (
          <button key={name} type="button" class="icon-button" aria-label={name} title={name} onClick={action}>
            <Icon name={icon} />
          </button>
        ))}
      </div>
    </div>
  );
}
