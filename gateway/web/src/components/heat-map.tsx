// The latency heat map, drawn with uPlot. Import it through chart.tsx.
import { useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { type Cell, type Grid, levelTicks, millisAt, type Region, snap } from "../model/heat-map";
import { pluralize } from "../model/labels";
import { formatCount, formatPercent } from "../model/number";
import type { Bounds } from "../model/range";
import { formatDuration, formatTime } from "../model/time";
import { axisStyle, cssValue, timeAxis, usePlot } from "./plot";

interface HeatMapProps {
  grid: Grid;
  bounds: Bounds;
  selected: Region | undefined;
  onSelect: (region: Region) => void;
}

/** Traces by start and duration. Dragging selects a region of whole cells, and a click selects one cell. */
export function HeatMap(props: HeatMapProps) {
  const { grid, bounds, selected } = props;
  const [pointed, setPointed] = useState<Cell>();
  // The plot outlives renders, so its callbacks read the latest props.
  const latest = useRef(props);
  latest.current = props;

  const range = ({ from, to }: Bounds): uPlot.Range.MinMax => [from, to];

  const ref = usePlot(
    [range(bounds), range(grid.levels)] as uPlot.AlignedData,
    {
      series: [{}, { paths: () => null, points: { show: false } }],
      scales: {
        x: { range: () => range(latest.current.bounds) },
        y: { range: () => range(latest.current.grid.levels) },
      },
      axes: [
        timeAxis,
        {
          ...axisStyle,
          size: 64,
          grid: { stroke: (u) => cssValue(u, "--line"), width: 1 },
          splits: () => levelTicks(latest.current.grid.levels),
          values: (_, levels) => levels.map((level) => formatDuration(millisAt(level))),
        },
      ],
      padding: [8, 24, 0, 0],
      cursor: { x: false, y: false, points: { show: false }, bind: { mousedown: () => null } },
      hooks: {
        init: [(u) => selectByDragging(u, (dragged) => latest.current.onSelect(snap(latest.current.grid, dragged)))],
        setCursor: [(u) => setPointed(cellAtCursor(u, latest.current.grid))],
        draw: [(u) => draw(u, latest.current)],
      },
    },
    "",
    [grid, bounds, JSON.stringify(selected)],
  );

  return (
    <div class="chart heat-map">
      <div ref={ref} class="chart-plot" role="img" aria-label="Heat map of trace durations" />
      <p class="heat-map-foot">
        <span class="heat-map-readout">
          {pointed ? describe(pointed, grid) : "Drag over a region to compare its traces with the rest."}
        </span>
        <span class="heat-map-key">Fewer to more traces</span>
        <span class="heat-map-key is-failed">With errors</span>
      </p>
    </div>
  );
}

function describe({ time, level, count, failed, kept }: Cell, { height }: Grid): string {
  const estimate = Math.round(count) > kept ? `, about ${formatCount(count)} before sampling` : "";
  const durations = `${formatDuration(millisAt(level))} to ${formatDuration(millisAt(level + height))}`;
  const errors = failed > 0 ? `, ${formatPercent(failed / count)} with errors` : "";
  return `${formatTime(time)}, ${durations}: ${pluralize(kept, "trace")}${estimate}${errors}`;
}

function cellAtCursor(u: uPlot, { cells, step, height }: Grid): Cell | undefined {
  const { left = -1, top = -1 } = u.cursor;
  if (left < 0) return undefined;

  const [time, level] = [u.posToVal(left, "x"), u.posToVal(top, "y")];
  return cells.find((c) => c.time <= time && time < c.time + step && c.level <= level && level < c.level + height);
}

/** Reports the rectangle of each drag. It replaces the selection of uPlot, which ignores touch. */
function selectByDragging(u: uPlot, onSelect: (dragged: Region) => void): void {
  const { over } = u;
  let start: [number, number] | undefined;

  const position = (e: PointerEvent): [number, number] => {
    const { left, top, width, height } = over.getBoundingClientRect();
    const clamp = (value: number, size: number) => Math.min(size - 0.5, Math.max(0.5, value));
    return [clamp(e.clientX - left, width), clamp(e.clientY - top, height)];
  };

  const rectangle = ([x0, y0]: [number, number], [x1, y1]: [number, number]) => ({
    left: Math.min(x0, x1),
    top: Math.min(y0, y1),
    width: Math.abs(x1 - x0),
    height: Math.abs(y1 - y0),
  });

  const clear = () => {
    start = undefined;
    u.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
  };

  over.addEventListener("pointerdown", (e) => {
    if (e.button !== 0) return;

    start = position(e);
    over.setPointerCapture(e.pointerId);
  });

  over.addEventListener("pointermove", (e) => start && u.setSelect(rectangle(start, position(e)), false));
  over.addEventListener("pointercancel", clear);

  over.addEventListener("pointerup", (e) => {
    if (!start) return;

    const { left, top, width, height } = rectangle(start, position(e));
    clear();

    onSelect({
      times: { from: u.posToVal(left, "x"), to: u.posToVal(left + width, "x") },
      levels: { from: u.posToVal(top + height, "y"), to: u.posToVal(top, "y") },
    });
  });
}

/** Keeps a rare error visible. */
const minFailedShare = 0.08;

/** Draws the cells. The red part of a cell is its share of traces with errors. */
function draw(u: uPlot, { grid: { cells, step, height }, selected }: HeatMapProps): void {
  const { ctx, bbox } = u;
  const gap = Math.round(uPlot.pxRatio);
  const [usual, failed] = [cssValue(u, "--text-muted"), cssValue(u, "--bad")];
  const largest = Math.max(...cells.map((c) => c.count));

  const box = ({ times, levels }: Region) => {
    const x = (time: number) => Math.round(u.valToPos(time, "x", true));
    const y = (level: number) => Math.round(u.valToPos(level, "y", true));
    return [x(times.from), y(levels.to), x(times.to) - x(times.from), y(levels.from) - y(levels.to)] as const;
  };

  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
  ctx.clip();

  for (const c of cells) {
    const [x, y, w, h] = box({
      times: { from: c.time, to: c.time + step },
      levels: { from: c.level, to: c.level + height },
    });

    const width = Math.max(gap, w - gap);
    const failedWidth = c.failed > 0 ? width * Math.max(minFailedShare, c.failed / c.count) : 0;
    const density = Math.sqrt(c.count / largest);

    ctx.globalAlpha = 0.18 + 0.72 * density;
    ctx.fillStyle = usual;
    ctx.fillRect(x + failedWidth, y, width - failedWidth, h - gap);

    ctx.globalAlpha = 0.55 + 0.45 * density;
    ctx.fillStyle = failed;
    ctx.fillRect(x, y, failedWidth, h - gap);
  }

  if (selected) {
    ctx.fillStyle = ctx.strokeStyle = cssValue(u, "--accent");
    ctx.globalAlpha = 0.12;
    ctx.fillRect(...box(selected));

    ctx.globalAlpha = 1;
    ctx.lineWidth = 2 * gap;
    ctx.strokeRect(...box(selected));
  }

  ctx.restore();
}
