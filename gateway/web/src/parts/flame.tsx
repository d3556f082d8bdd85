import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { hueOf } from "../model/colors";
import { type Box, boxesOf, type Flame, stepBox, wholeFlame } from "../model/flame";
import { formatCount, formatShare } from "../model/number";
import { formatDuration } from "../model/time";
import type { View } from "../model/timeline";

const rowHeight = 21;
const spare = 4;
/** Fractions of the viewport below which frames are merged (about 4 px) and labels are hidden. */
const narrowest = 0.003;
const readable = 0.03;

/** A top-down flame graph. Only visible boxes are rendered, so it scales to 100,000 frames. */
export function FlameGraph({ flame }: { flame: Flame }) {
  const [view, setView] = useState<View>(wholeFlame(flame));
  const [top, setTop] = useState(0);
  const [at, setAt] = useState(-1);
  const scroll = useRef<HTMLDivElement>(null);
  useEffect(() => setView(wholeFlame(flame)), [flame]);

  const hues = useMemo(() => hueOf(flame.frames.map((f) => f.service)), [flame]);
  const boxes = useMemo(() => boxesOf(flame, view, narrowest), [flame, view]);
  const rows = useMemo(() => boxes.reduce((most, b) => Math.max(most, b.depth + 1), 1), [boxes]);
  const height = Math.min(rows * rowHeight, 560);
  const first = Math.floor(top / rowHeight) - spare;
  const last = first + Math.ceil(height / rowHeight) + 2 * spare;
  const drawn = useMemo(
    () =>
      boxes.map(
        (b, i) =>
          b.depth >= first &&
          b.depth <= last && (
            <Frame flame={flame} box={b} view={view} id={i} hue={hues.get(flame.frames[b.row]!.service) ?? 0} />
          ),
      ),
    [flame, view, boxes, first, last],
  );

  const present = boxes[at] ? at : stepBox(boxes, -1, "ArrowDown");
  const show = (i: number) => {
    setAt(i);
    const y = (boxes[i]?.depth ?? 0) * rowHeight;
    const s = scroll.current;
    if (s && (y < s.scrollTop || y > s.scrollTop + s.clientHeight - rowHeight)) s.scrollTop = y - s.clientHeight / 2;
  };
  const zoomTo = (next: View, depth: number) => {
    setView({ from: next.from, to: next.to });
    setAt(boxesOf(flame, next, narrowest).findIndex((b) => b.depth === depth));
  };
  const zoomIn = (i: number) => {
    const box = boxes[i];
    if (!box) return;
    const whole = box.frames === 1 && { from: flame.left[box.row]!, to: flame.left[box.row]! + flame.total[box.row]! };
    zoomTo(whole || box, box.depth); // zooms out if the frame extends beyond the viewport
  };
  const whole = wholeFlame(flame);
  const zoomed = view.from !== whole.from || view.to !== whole.to;
  const onKey = (e: KeyboardEvent) => {
    if (e.metaKey || e.ctrlKey || e.altKey) return;
    if (e.key.startsWith("Arrow")) show(stepBox(boxes, present, e.key));
    else if (e.key === "Enter" || e.key === " ") zoomIn(present);
    else if (e.key === "0" || (e.key === "Escape" && zoomed)) zoomTo(whole, 0);
    else return;
    e.preventDefault();
  };
  const boxUnder = (e: Event) => Number((e.target as Element).closest<HTMLElement>("[data-box]")?.dataset.box ?? -1);
  const marked = boxes[present];
  return (
    <div class="flame">
      <div class="flame-head">
        <p aria-hidden="true">{marked && <BoxText flame={flame} box={marked} />}</p>
        <button type="button" class="button" disabled={!zoomed} onClick={() => zoomTo(whole, 0)}>
          Reset zoom
        </button>
      </div>
      <div
        ref={scroll}
        class="flame-rows"
        role="tree"
        aria-label="Flame graph"
        tabIndex={0}
        aria-activedescendant={marked && `box-${present}`}
        style={{ height: `${height}px` }}
        onScroll={(e) => setTop(e.currentTarget.scrollTop)}
        onKeyDown={onKey}
        onPointerMove={(e) => (e.movementX || e.movementY) && boxUnder(e) >= 0 && setAt(boxUnder(e))}
        onClick={(e) => zoomIn(boxUnder(e))}
      >
        <div role="presentation" style={{ height: `${rows * rowHeight}px` }}>
          {drawn}
          {marked && <span class="flame-mark" aria-hidden="true" style={place(marked, view)} />}
        </div>
      </div>
    </div>
  );
}

function place(box: Box, view: View) {
  const width = view.to - view.from;
  return {
    top: `${box.depth * rowHeight}px`,
    left: `${((box.from - view.from) / width) * 100}%`,
    width: `${((box.to - box.from) / width) * 100}%`,
  };
}

function Frame({ flame, box, view, id, hue }: { flame: Flame; box: Box; view: View; id: number; hue: number }) {
  const { service, operation } = flame.frames[box.row]!;
  const named = box.frames === 1 && box.to - box.from >= (view.to - view.from) * readable;
  return (
    // biome-ignore lint/a11y/useFocusableInteractive: the tree uses aria-activedescendant
    <div
      id={`box-${id}`}
      data-box={id}
      class={`flame-box ${box.frames === 1 ? `hue-${hue}` : "is-many"}`}
      role="treeitem"
      aria-level={box.depth + 1}
      aria-label={boxText(flame, box).join(": ")}
      style={place(box, view)}
    >
      {named && `${service} ${operation}`}
    </div>
  );
}

function BoxText({ flame, box }: { flame: Flame; box: Box }) {
  const [name, figures] = boxText(flame, box);
  return (
    <>
      <strong>{name}</strong> {figures}
    </>
  );
}

/** Returns a box's name and timing summary. */
function boxText(flame: Flame, box: Box): [string, string] {
  const took = (ms: number) => `${formatDuration(ms)} (${formatShare(ms / flame.length)})`;
  if (box.frames > 1)
    return [`${formatCount(box.frames)} merged frames`, `${took(box.to - box.from)}, zoom in to expand`];
  const { service, operation, spans } = flame.frames[box.row]!;
  return [
    `${service} ${operation}`,
    `total ${took(flame.total[box.row]!)}, self ${took(flame.self[box.row]!)}, ${formatCount(spans)}×`,
  ];
}
