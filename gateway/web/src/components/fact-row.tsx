import type { Fact, FactRow } from "../gen/triflow/diagnosis/v1/diff_pb";
import { factLink } from "../model/difference";
import type { Frame } from "../model/frame";
import { absolute, type Bounds } from "../model/range";
import { millis } from "../model/time";
import { markOf, rowOf, splitValue } from "../model/view";
import { href } from "../router";
import { FactSparkline } from "./fact-sparkline";
import { Icon } from "./icons";
import { TimeOfDay } from "./page";

/** Returns the URL of the data of a fact in a period, if it has any. */
export function factHref(fact: Fact, period: Bounds): string | undefined {
  const link = factLink(fact);
  return link && href(link.path, { ...link.query, ...absolute(period) });
}

/** Facts as the rows of a FactTable. A whole row opens the data of its fact. */
export function FactRows({ facts, frame }: { facts: Fact[]; frame: Frame }) {
  return facts.map((fact, i) => (
    <Row
      key={i}
      row={rowOf(fact)}
      isNotable={fact.notable}
      onset={millis(fact.onsetTime)}
      href={factHref(fact, frame.period)}
      frame={frame}
    />
  ));
}

/** One row of a FactTable: entity, signal, the values before and now, sparkline and onset. */
export function Row({
  row,
  isNotable = false,
  onset = Number.NaN,
  href,
  frame,
}: {
  row: FactRow;
  isNotable?: boolean;
  onset?: number;
  href: string | undefined;
  frame: Frame;
}) {
  const { entity, signal, detail, quote, before, now } = row;
  const isSentence = !before && !now && !row.series && !quote;

  const cells = (
    <>
      <span class="fact-entity" title={entity}>
        {entity}
      </span>{" "}
      <span class="fact-signal" title={[signal, detail, quote].filter(Boolean).join("\n")}>
        {signal} {detail && <span class="muted">{detail}</span>} {quote && <code>{quote}</code>}
      </span>{" "}
      <Values row={row} />
      <FactSparkline row={row} onset={onset} frame={frame} />{" "}
      {Number.isFinite(onset) && (
        <span class="fact-since">
          <span class="sr-only">since </span>
          <TimeOfDay ms={onset} />
        </span>
      )}
    </>
  );

  const classes = ["fact", isNotable && "is-notable", isSentence && "is-sentence", !entity && "has-no-entity"]
    .filter(Boolean)
    .join(" ");

  if (!href) return <div class={classes}>{cells}</div>;

  return (
    <a class={classes} href={href} data-row>
      {cells}
    </a>
  );
}

/** The value of a row in the baseline, an arrow, and its value in the period. */
export function Values({ row: { before, now, tone } }: { row: FactRow }) {
  const [figure, rest] = splitValue(now);

  return (
    <>
      {before && (
        <span class="fact-before" title={before}>
          <span class="sr-only">before </span>
          {before}
        </span>
      )}{" "}
      {before && now && <Icon name="arrow" />}
      {now && (
        <span class="fact-now" title={now}>
          <span class="sr-only">now </span>
          <b class={`figure mark-${markOf(tone)}`}>{figure}</b>
          {rest}
        </span>
      )}
    </>
  );
}
