import type { FactRow } from "../gen/triflow/diagnosis/v1/diff_pb";
import { type Frame, position, visibleParts } from "../model/frame";
import { sparklineHeight as height, sparklinePaths, sparklineWidth as width } from "../model/sparkline";
import { markOf } from "../model/view";

/** The series of a fact over its shaded baseline. An event without a series is a pin at its time. */
export function FactSparkline({ row, onset, frame }: { row: FactRow; onset: number; frame: Frame }) {
  const { axis, baseline, period } = frame;
  if (!axis) return null;

  const mark = markOf(row.tone);
  const onsetPosition = position(axis, onset);
  const isEvent = mark === "change" && onsetPosition >= 0 && onsetPosition <= 1;
  const series = row.series?.values.length ? row.series : undefined;
  if (!series && !isEvent) return null;

  const paths = series && sparklinePaths(series, position(axis, onset < period.from ? onset : period.from));
  const style = series?.level ? "is-line" : "is-bars";
  const pin = onsetPosition * width;

  return (
    <svg class="fact-sparkline" viewBox={`0 0 ${width} ${height}`} preserveAspectRatio="none" aria-hidden="true">
      {visibleParts(axis, baseline).map(({ from, to }) => (
        <rect key={from} class="is-baseline" x={from * width} width={(to - from) * width} height={height} />
      ))}
      <path class="is-axis" d={`M0 ${height - 0.5}H${width}`} />
      {paths ? (
        <>
          <path class={`${style} mark-usual`} d={paths.usual} />
          <path class={`${style} mark-${mark}`} d={paths.marked} />
        </>
      ) : (
        <g class="mark-change">
          <path class="is-line" d={`M${pin} 5V${height - 1}`} />
          <circle class="is-bars" cx={pin} cy="5" r="3" />
        </g>
      )}
    </svg>
  );
}
