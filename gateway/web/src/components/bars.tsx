import { gridStep, highestWithoutSpikes } from "../model/bar-chart";
import { formatShort } from "../model/number";
import type { Mark } from "../model/view";

/** One part of the bars, with a count for each step. */
export interface BarSeries {
  label: string;
  mark: Mark;
  values: number[];
}

/** Formats a position (0 to 1) as a CSS or SVG length. */
export const percent = (share: number) => `${(100 * share).toFixed(3)}%`;

/** The share of a step that its bar fills. */
const barShare = 0.74;
/** Keeps a small count visible beside a large one. */
const lowestBarPixels = 2;

/** The grid and the stacked bars of a BarChart. A bar that exceeds the grid is shortened, and labeled with its total. */
export function Bars({ series, height, headroom }: { series: BarSeries[]; height: number; headroom: number }) {
  const steps = series[0]!.values.length;
  const totals = series[0]!.values.map((_, i) => series.reduce((sum, { values }) => sum + (values[i] || 0), 0));
  const grid = gridStep(highestWithoutSpikes(totals));
  const top = 2 * grid;
  const room = height - headroom;

  return (
    <>
      {[0, grid, top].map((value) => (
        <GridLine key={value} value={value} y={Math.round(height - (value / top) * room) - 0.5} />
      ))}
      {totals.map((total, step) => {
        const left = (step + (1 - barShare) / 2) / steps;
        const width = barShare / steps;
        const isPeak = total > (totals[step - 1] ?? 0) && total >= (totals[step + 1] ?? 0);

        return (
          <g key={step}>
            {stack(series, step, room / Math.max(top, total), height).map(({ mark, y, size }) => (
              <rect
                key={mark}
                class={`is-bar mark-${mark}`}
                x={percent(left)}
                y={y}
                width={percent(width)}
                height={size}
                rx="1.5"
              />
            ))}
            {total > top && (
              <line
                class="is-break"
                x1={percent(left)}
                x2={percent(left + width)}
                y1={headroom + 14}
                y2={headroom + 10}
              />
            )}
            {total > top && isPeak && (
              <text x={percent(left + width / 2)} y={headroom - 4} text-anchor="middle">
                {formatShort(Math.round(total))}
              </text>
            )}
          </g>
        );
      })}
    </>
  );
}

/** Returns the parts of one bar from the bottom up, with a gap of one pixel between them. */
function stack(series: BarSeries[], step: number, pixelsPerCount: number, height: number) {
  const parts: { mark: Mark; y: number; size: number }[] = [];
  let y = height;

  for (const { mark, values } of series) {
    const value = values[step] || 0;
    if (value <= 0) continue;

    const size = Math.max(lowestBarPixels, value * pixelsPerCount - 1);
    y -= size + 1;
    parts.push({ mark, y, size });
  }

  return parts;
}

function GridLine({ value, y }: { value: number; y: number }) {
  return (
    <>
      <line class="is-grid" x2="100%" y1={y} y2={y} />
      <text x="-8" y={y + 4} text-anchor="end">
        {formatShort(value)}
      </text>
    </>
  );
}
