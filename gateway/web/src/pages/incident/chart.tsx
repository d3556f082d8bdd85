import { BarChart } from "../../components/bar-chart";
import { percent } from "../../components/bars";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { type Frame, visibleParts } from "../../model/frame";
import type { Bounds } from "../../model/range";
import { chartMarkers, viewOf } from "../../model/view";
import { diffHref } from "../../range";
import { navigate } from "../../router";

/** The chart is about as high as a path of four nodes or, beside a longer one, of five. */
const [lowPixels, highPixels] = [156, 210];

/** The share of the axis that a range needs for its name. */
const minNamedShare = 0.14;

/** The affected requests over time, with the baseline, the period, the changes and the page. */
export function RequestChart({
  incident,
  frame,
  periodName,
}: {
  incident: Incident;
  frame: Frame;
  periodName: string;
}) {
  const chart = incident.view?.chart;
  const { axis } = frame;
  if (!chart || !axis) return null;

  const { path } = viewOf(incident);
  const nodes = path.length + (path.at(-1)?.working.length ? 1 : 0);
  const heightPixels = nodes > 4 ? highPixels : lowPixels;

  const baseline = visibleParts(axis, frame.baseline);
  const [period] = visibleParts(axis, [frame.period]);
  const edges = [period?.from ?? 0, period?.to ?? 1].filter((x) => x > 0 && x < 1);

  const background = (
    <>
      {baseline.map(({ from, to }) => (
        <rect key={from} class="is-baseline" x={percent(from)} width={percent(to - from)} height={heightPixels} />
      ))}
      {edges.map((x) => (
        <line key={x} class="is-edge" x1={percent(x)} x2={percent(x)} y2={heightPixels} />
      ))}
      <RangeName range={baseline.find(fitsName)} name="Before" />
      <RangeName range={period} name={periodName} isOutlined />
    </>
  );

  return (
    <BarChart
      title={chart.title}
      axis={axis}
      series={[
        { label: "Failed", mark: "failed", values: chart.failed },
        { label: "Slow", mark: "slow", values: chart.slow },
        { label: "Succeeded", mark: "usual", values: chart.succeeded },
      ]}
      height={heightPixels}
      headroom={26}
      markers={chartMarkers(incident)}
      background={background}
      onSelect={(selected) => navigate(diffHref({ environment: incident.environment }, selected))}
    />
  );
}

function fitsName({ from, to }: Bounds): boolean {
  return to - from >= minNamedShare;
}

function RangeName({
  range,
  name,
  isOutlined = false,
}: {
  range: Bounds | undefined;
  name: string;
  isOutlined?: boolean;
}) {
  if (!range || range.from > 1 - minNamedShare) return null;

  return (
    <text class={isOutlined ? "is-name is-outlined" : "is-name"} x={percent(range.from)} dx="9" y="17">
      {name}
    </text>
  );
}
