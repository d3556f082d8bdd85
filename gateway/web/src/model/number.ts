// Number formatting.

const grouped = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

/** Formats a count with thin-space separators: "12 480". */
export function formatCount(v: number | bigint): string {
  return grouped.format(v).replaceAll(",", "\u202f");
}

/** Formats a number with three significant digits and an SI suffix: "0.42", "3.2k". */
export function formatShort(v: number): string {
  if (!Number.isFinite(v)) return "–";
  const size = Math.abs(v);
  if (size >= 999.5e6) return `${trim(v / 1e9)}G`;
  if (size >= 999.5e3) return `${trim(v / 1e6)}M`;
  if (size >= 999.5) return `${trim(v / 1e3)}k`;
  return trim(v);
}

/** Formats a size in decimal units: "840 B", "12.5 MB". */
export function formatBytes(v: number | bigint): string {
  const text = formatShort(Number(v));
  return /[kMG]$/.test(text) ? `${text.slice(0, -1)} ${text.slice(-1)}B` : `${text} B`;
}

/** Formats a rate per second ("12.5/s"), or per minute below 0.1/s ("3/min"). */
export function formatRate(perSecond: number): string {
  if (!Number.isFinite(perSecond)) return "–";
  if (perSecond > 0 && perSecond < 0.1) return `${trim(perSecond * 60)}/min`;
  return `${formatShort(perSecond)}/s`;
}

/** Formats a fraction as a percentage. Only exact values appear as 0 % or 100 %. */
export function formatPercent(v: number): string {
  if (!Number.isFinite(v)) return "–";
  if (v > 0 && v < 0.001) return "<0.1 %";
  if (v < 1 && v > 0.999) return ">99.9 %";
  const percent = v * 100;
  const isNearlyAll = percent > 99 && percent < 100;
  const needsDecimal = percent < 9.95 || isNearlyAll;
  return `${needsDecimal ? Number(percent.toFixed(1)) : Math.round(percent)} %`;
}

/** Formats a difference with an explicit sign. format receives the absolute value. */
export function formatSigned(v: number, format: (size: number) => string): string {
  const size = format(Math.abs(v));
  if (v > 0) return `+${size}`;
  return v < 0 ? `−${size}` : size;
}

function trim(v: number): string {
  return String(Number(v.toPrecision(3)));
}

/** Rounds v up to 1, 2 or 5 times a power of ten. */
export function niceStep(v: number): number {
  if (!(v > 0) || !Number.isFinite(v)) return 0;
  const power = 10 ** Math.floor(Math.log10(v));
  for (const m of [1, 2, 5]) if (m * power >= v * (1 - 1e-9)) return m * power;
  return 10 * power;
}
