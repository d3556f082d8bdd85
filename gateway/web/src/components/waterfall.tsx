import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { useKeys } from "../keys";
import { assignHues } from "../model/colors";
import { peerOf, serviceNameOf } from "../model/span";
import { formatDuration } from "../model/time";
import {
  branches,
  type CriticalRows,
  findRow,
  fullViewport,
  type PathSegment,
  pan,
  positionOf,
  timeTicks,
  type Viewport,
  visibleRows,
  zoom,
} from "../model/timeline";
import type { Trace } from "../model/trace";
import { revealRow } from "../scroll";
import { StatusIcon } from "./status";

const rowHeight = 26;
const overscanRows = 12;

/** The span timeline. Rows are virtualized so that traces with thousands of spans scroll smoothly. */
export function Waterfall({
  trace,
  critical,
  row,
  onRow,
  fade,
  onFade,
}: {
  trace: Trace;
  critical: CriticalRows;
  row: number;
  onRow: (row: number) => void;
  fade: boolean;
  onFade: (fade: boolean) => void;
}) {
  const [collapsed, setCollapsed] = useState<ReadonlySet<number>>(new Set());
  const [top, setTop] = useState(0);
  // Without a zoom, the view follows a live trace as it grows.
  const [zoomed, setView] = useState<Viewport>();
  const view = zoomed ?? fullViewport(trace);
  const box = useRef<HTMLDivElement>(null);
  const visible = useMemo(() => visibleRows(trace, collapsed), [trace, collapsed]);
  const hues = useMemo(() => assignHues(trace.services), [trace]);

  const index = Math.max(0, positionOf(visible, row));

  // Reveal the selected span, also above the drawer that its selection opens.
  useEffect(() => {
    if (row < 0 || !box.current) return;
    revealRow(box.current, index * rowHeight, rowHeight);
    box.current.scrollIntoView({ block: "nearest" });
  }, [row]);

  const show = (r: number) => {
    if (r >= 0) onRow(r);
  };

  const setRowCollapsed = (r: number, close: boolean) => {
    const next = new Set(collapsed);
    if (close) next.add(r);
    else next.delete(r);
    setCollapsed(next);
  };

  const step = (direction: 1 | -1, test: (r: number) => boolean) => () => show(findRow(trace, row, direction, test));
  const onPath = (r: number) => critical.byRow.has(r);
  const failed = (r: number) => trace.error[r] === 1;
  const bounds = fullViewport(trace);
  const middle = (view.from + view.to) / 2;
  useKeys({
    ArrowDown: () => show(visible[row < 0 ? 0 : Math.min(index + 1, visible.length - 1)] ?? -1),
    ArrowUp: () => show(visible[Math.max(index - 1, 0)] ?? -1),
    ArrowLeft: () => {
      if (row < 0) return;

      const isExpanded = trace.subtree[row]! > 1 && !collapsed.has(row);
      if (isExpanded) setRowCollapsed(row, true);
      else show(trace.parent[row]!);
    },
    ArrowRight: () => (collapsed.has(row) ? setRowCollapsed(row, false) : undefined),
    "[": () => setCollapsed(branches(trace)),
    "]": () => setCollapsed(new Set()),
    c: () => onFade(!fade),
    n: step(1, onPath),
    N: step(-1, onPath),
    e: step(1, failed),
    E: step(-1, failed),
    w: () => setView(zoom(view, 0.5, middle, bounds)),
    s: () => setView(zoom(view, 2, middle, bounds)),
    a: () => setView(pan(view, -0.25, bounds)),
    f: () => setView(pan(view, 0.25, bounds)),
    "0": () => setView(undefined),
  });

  const height = Math.min(visible.length * rowHeight, 560);
  const first = Math.max(0, Math.floor(top / rowHeight) - overscanRows);
  const last = Math.min(visible.length, first + Math.ceil(height / rowHeight) + 2 * overscanRows);

  return (
    <div class={fade ? "waterfall is-faded" : "waterfall"}>
      <div class="wf-axis" aria-hidden="true">
        {timeTicks(view, 5).map((t) => (
          <span key={t} style={{ left: percent(view, t) }}>
            {formatDuration(t)}
          </span>
        ))}
      </div>
      <div
        ref={box}
        class="wf-rows"
        role="tree"
        aria-label="Spans"
        tabIndex={0}
        aria-activedescendant={row >= 0 ? `span-${row}` : undefined}
        style={{ height: `${height}px` }}
        onScroll={(e) => setTop(e.currentTarget.scrollTop)}
      >
        <div role="presentation" style={{ height: `${first * rowHeight}px` }} />
        {Array.from(visible.subarray(first, last), (r) => (
          <Row
            key={r}
            trace={trace}
            row={r}
            view={view}
            hue={hues.get(trace.services[trace.service[r]!]!) ?? 0}
            path={critical.byRow.get(r) ?? []}
            selected={r === row}
            closed={collapsed.has(r)}
            onSelect={() => onRow(r)}
            onToggle={() => setRowCollapsed(r, !collapsed.has(r))}
          />
        ))}
        <div role="presentation" style={{ height: `${(visible.length - last) * rowHeight}px` }} />
      </div>
    </div>
  );
}

function Row({
  trace,
  row,
  view,
  hue,
  path,
  selected,
  closed,
  onSelect,
  onToggle,
}: {
  trace: Trace;
  row: number;
  view: Viewport;
  hue: number;
  path: PathSegment[];
  selected: boolean;
  closed: boolean;
  onSelect: () => void;
  onToggle: () => void;
}) {
  const branch = trace.subtree[row]! > 1;
  const toggleIcon = closed ? "▸" : "▾";
  const [start, length] = [trace.start[row]!, Math.max(0, trace.duration[row]!)];
  const service = serviceNameOf(trace, row);
  const peer = peerOf(trace, row);
  const { span } = trace.sources[row]!;

  return (
    // biome-ignore lint/a11y/useFocusableInteractive: the tree uses aria-activedescendant
    // biome-ignore lint/a11y/useKeyWithClickEvents: the tree handles the keys for its rows
    <div
      id={`span-${row}`}
      class={`wf-row${selected ? " is-selected" : ""}${path.length ? " is-critical" : ""}`}
      role="treeitem"
      aria-level={trace.depth[row]! + 1}
      aria-selected={selected}
      aria-expanded={branch ? !closed : undefined}
      onClick={onSelect}
    >
      <span
        class="wf-name"
        style={{ "--depth": Math.min(trace.depth[row]!, 16) }}
        title={`${service} ${span.name}${peer && ` → ${peer}`}`}
      >
        <span
          class="wf-toggle"
          aria-hidden="true"
          onClick={(e) => {
            e.stopPropagation();
            onToggle();
          }}
        >
          {branch ? toggleIcon : ""}
        </span>
        {trace.error[row] === 1 && <StatusIcon tone="bad" />}
        <strong>{service}</strong> <span class="wf-operation">{span.name}</span>{" "}
        {peer && <span class="wf-peer">→ {peer}</span>}
        {trace.error[row] === 1 && <span class="sr-only"> error</span>}
        {path.length > 0 && (
          <span class="sr-only">
            {path.every((p) => p.warning) ? " possibly on the critical path" : " on the critical path"}
          </span>
        )}
      </span>
      <span class="wf-track">
        <span
          class={trace.error[row] === 1 ? "wf-bar is-failed" : `wf-bar hue-${hue}`}
          style={{ left: percent(view, start), width: `max(2px, ${(length / (view.to - view.from)) * 100}%)` }}
        />
        {path.map((p) => (
          <span
            key={p.from}
            class={p.warning ? "wf-critical is-uncertain" : "wf-critical"}
            title={p.warning ? `Uncertain: ${p.warning}` : undefined}
            style={{
              left: percent(view, p.from),
              width: `max(2px, ${((p.to - p.from) / (view.to - view.from)) * 100}%)`,
            }}
          />
        ))}
      </span>
      <span class="wf-duration">{formatDuration(trace.duration[row]!)}</span>
    </div>
  );
}

function percent(view: Viewport, time: number): string {
  return `${((time - view.from) / (view.to - view.from)) * 100}%`;
}
