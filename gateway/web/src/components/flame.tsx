import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { assignHues } from "../model/colors";
import { adjacentBox, type Box, type Flame, frameChange, fullFlameViewport, visibleBoxes } from "../model/flame";
import { formatCount, formatPercent } from "../model/number";
import { serviceLabel } from "../model/service";
import { formatDuration } from "../model/time";
import type { Viewport } from "../model/timeline";
import { revealRow } from "../scroll";

const rowHeight = 21;
const overscanRows = 4;
/** Fractions of the viewport below which frames are merged (about 4 px) and labels are hidden. */
const minBoxFraction = 0.003;
const minLabelFraction = 0.03;

/** A top-down flame graph. Only visible boxes are rendered, so it scales to 100,000 frames. */
export function FlameGraph({ flame }: { flame: Flame }) {
  const [view, setView] = useState<Viewport>(fullFlameViewport(flame));
  const [top, setTop] = useState(0);
  const [selected, setSelected] = useState(-1);
  const scroll = useRef<HTMLDivElement>(null);
  useEffect(() => setView(fullFlameViewport(flame)), [flame]);

  const hues = useMemo(() => assignHues(flame.frames.map((f) => f.serviceId)), [flame]);
  const boxes = useMemo(() => visibleBoxes(flame, view, minBoxFraction), [flame, view]);
  const rows = useMemo(() => boxes.reduce((max, b) => Math.max(max, b.depth + 1), 1), [boxes]);
  const height = Math.min(rows * rowHeight, 560);
  const first = Math.floor(top / rowHeight) - overscanRows;
  const last = first + Math.ceil(height / rowHeight) + 2 * overscanRows;

  const elements = useMemo(
    () =>
      boxes.map(
        (b, i) =>
          b.depth >= first &&
          b.depth <= last && (
            <Frame flame={flame} box={b} view={view} id={i} hue={hues.get(flame.frames[b.row]!.serviceId) ?? 0} />
          ),
      ),
    [flame, view, boxes, first, last],
  );

  const activeIndex = boxes[selected] ? selected : adjacentBox(boxes, -1, "ArrowDown");

  const show = (i: number) => {
    setSelected(i);
    const y = (boxes[i]?.depth ?? 0) * rowHeight;
    if (scroll.current) revealRow(scroll.current, y, rowHeight);
  };

  const zoomTo = (next: Viewport, depth: number) => {
    setView({ from: next.from, to: next.to });
    setSelected(visibleBoxes(flame, next, minBoxFraction).findIndex((b) => b.depth === depth));
  };

  const zoomIn = (i: number) => {
    const box = boxes[i];
    if (!box) return;
    const bounds = box.frames === 1 && { from: flame.left[box.row]!, to: flame.left[box.row]! + flame.total[box.row]! };
    zoomTo(bounds || box, box.depth); // zooms out if the frame extends beyond the viewport
  };

  const bounds = fullFlameViewport(flame);
  const zoomed = view.from !== bounds.from || view.to !== bounds.to;

  const onKey = (e: KeyboardEvent) => {
    if (e.metaKey || e.ctrlKey || e.altKey) return;

    const resetsZoom = e.key === "Escape" && zoomed;
    if (e.key.startsWith("Arrow")) show(adjacentBox(boxes, activeIndex, e.key));
    else if (e.key === "Enter" || e.key === " ") zoomIn(activeIndex);
    else if (e.key === "0" || resetsZoom) zoomTo(bounds, 0);
    else return;
    e.preventDefault();
  };

  const boxUnder = (e: Event) => Number((e.target as Element).closest<HTMLElement>("[data-box]")?.dataset.box ?? -1);

  const onPointerMove = (e: PointerEvent) => {
    const hasMoved = e.movementX || e.movementY;
    if (hasMoved && boxUnder(e) >= 0) setSelected(boxUnder(e));
  };

  const activeBox = boxes[activeIndex];

  return (
    <div class="flame">
      <div class="flame-head">
        <p aria-hidden="true">{activeBox && <BoxText flame={flame} box={activeBox} />}</p>
        <button type="button" class="button" disabled={!zoomed} onClick={() => zoomTo(bounds, 0)}>
          Reset zoom
        </button>
      </div>
      <div
        ref={scroll}
        class="flame-rows"
        role="tree"
        aria-label="Flame graph"
        tabIndex={0}
        aria-activedescendant={activeBox && `box-${activeIndex}`}
        style={{ height: `${height}px` }}
        onScroll={(e) => setTop(e.currentTarget.scrollTop)}
        onKeyDown={onKey}
        onPointerMove={onPointerMove}
        onClick={(e) => zoomIn(boxUnder(e))}
      >
        <div role="presentation" style={{ height: `${rows * rowHeight}px` }}>
          {elements}
          {activeBox && <span class="flame-selection" aria-hidden="true" style={boxStyle(activeBox, view)} />}
        </div>
      </div>
    </div>
  );
}

function boxStyle(box: Box, view: Viewport) {
  const width = view.to - view.from;

  return {
    top: `${box.depth * rowHeight}px`,
    left: `${((box.from - view.from) / width) * 100}%`,
    width: `${((box.to - box.from) / width) * 100}%`,
  };
}

function Frame({ flame, box, view, id, hue }: { flame: Flame; box: Box; view: Viewport; id: number; hue: number }) {
  const { serviceId, operation } = flame.frames[box.row]!;
  const hasLabel = box.frames === 1 && box.to - box.from >= (view.to - view.from) * minLabelFraction;
  const change = box.frames === 1 ? frameChange(flame, box.row) : undefined;

  return (
    // biome-ignore lint/a11y/useFocusableInteractive: the tree uses aria-activedescendant
    <div
      id={`box-${id}`}
      data-box={id}
      class={`flame-box ${box.frames === 1 ? `hue-${hue}` : "is-merged"}`}
      role="treeitem"
      aria-level={box.depth + 1}
      aria-label={boxText(flame, box).join(": ")}
      title={`${serviceLabel(serviceId)} ${operation}`}
      style={{ ...boxStyle(box, view), background: change === undefined ? undefined : changeColor(change) }}
    >
      {hasLabel && `${serviceLabel(serviceId)} ${operation}`}
    </div>
  );
}

/** The strongest tint at which labels keep a contrast of 4.5:1 in both themes. */
const maxTintPercent = 45;

function changeColor(change: number): string {
  const tint = change > 0 ? "--bad" : "--busy";
  return `color-mix(in srgb, var(${tint}) ${Math.round(Math.abs(change) * maxTintPercent)}%, var(--surface-muted))`;
}

function BoxText({ flame, box }: { flame: Flame; box: Box }) {
  const [name, timing] = boxText(flame, box);

  return (
    <>
      <strong>{name}</strong> {timing}
    </>
  );
}

/** Returns a box's name and timing summary. */
function boxText(flame: Flame, box: Box): [string, string] {
  const formatTiming = (ms: number) => `${formatDuration(ms)} (${formatPercent(ms / flame.length)})`;
  if (box.frames > 1)
    return [`${formatCount(box.frames)} merged frames`, `${formatTiming(box.to - box.from)}, zoom in to expand`];
  const { serviceId, operation, spans } = flame.frames[box.row]!;
  const baseline = flame.baseTotal ? ` vs. ${formatDuration(flame.baseTotal[box.row]!)} in the baseline` : "";
  const transit = flame.transit[box.row] ? `, network or queueing ${formatTiming(flame.transit[box.row]!)}` : "";

  return [
    `${serviceLabel(serviceId)} ${operation}`,
    `total ${formatTiming(flame.total[box.row]!)}${baseline}, self ${formatTiming(flame.self[box.row]!)}${transit}, ${formatCount(spans)}×`,
  ];
}
