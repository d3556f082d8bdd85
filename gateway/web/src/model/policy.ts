// Descriptions of sampling policies.

import {
  type AttributeRule,
  AttributeSource,
  type Budget,
  type Condition,
  type ConditionList,
  LatencyMeasure,
  type LatencyRule,
  type Policy,
  type PolicySet,
  Scope,
  StatusCode,
} from "../gen/triflow/sampling/v1/sampling_pb";
import { formatBytes, formatPercent, formatShort } from "./number";
import { durationMillis, formatDuration, millis } from "./time";

const maxValues = 4;

/** Reports whether a policy has stopped matching at a time. */
export function isExpired(p: Policy, nowMillis: number): boolean {
  return p.expireTime !== undefined && millis(p.expireTime) < nowMillis;
}

/** Describes the traces that a policy matches. */
export function describePolicy(p: Policy): string {
  const rule = describeRule(p.rule);
  const text = rule === "" ? "all traces" : `traces ${rule}`;
  const service = p.service && `, involving ${p.service}`;
  return text + service + (p.otherwise ? ", if no earlier policy matches" : "");
}

/** Returns a phrase that follows "traces", or an empty string if the rule matches every trace. */
function describeRule(rule: Policy["rule"] | Condition["rule"]): string {
  switch (rule.case) {
    case "always":
    case "probabilistic":
      return "";
    case "status":
      return `with status ${rule.value.codes.map((c) => StatusCode[c].toLowerCase()).join(" or ")}`;
    case "latency":
      return describeLatency(rule.value);
    case "attribute":
      return describeAttribute(rule.value);
    case "spanCount": {
      const { min, max } = rule.value;
      return max ? `with ${min} to ${max} spans` : `with at least ${min} spans`;
    }

    case "traceState":
      return `with ${rule.value.key}${describeValues(rule.value.values)} in tracestate`;
    case "traceFlags":
      return `with trace flags ${rule.value.flags.toString(16).padStart(2, "0")}`;
    case "span": {
      const { kind, operation, service } = rule.value;
      const text = [spanKinds[kind], "span", operation, service && `in ${service}`];
      return `with a ${text.filter(Boolean).join(" ")}`;
    }

    case "root":
      return "with a root span";
    case "allOf":
      return describeConditions(rule.value, " and ");
    case "anyOf":
      return describeConditions(rule.value, " or ");
    case "noneOf":
      return `not ${describeConditions(rule.value, " and not ")}`;
    case "expression":
      return `matching unsupported CEL ${rule.value.cel}`;
    case "ottlCondition":
      return `matching ${[...rule.value.span, ...rule.value.spanevent].join(" or ")}`;
    default:
      return "matching an unknown rule type";
  }
}

const spanKinds = ["", "internal", "server", "client", "producer", "consumer"];

function describeLatency({ measure, min, max }: LatencyRule): string {
  const below = max ? ` and less than ${formatDuration(durationMillis(max))}` : "";
  const time = `at least ${formatDuration(durationMillis(min))}${below}`;
  if (measure === LatencyMeasure.RANGE) return `that take ${time} end to end`;
  return `whose ${measure === LatencyMeasure.CRITICAL_PATH ? "critical path" : "root span"} takes ${time}`;
}

function describeAttribute(r: AttributeRule): string {
  const source =
    r.source === AttributeSource.UNSPECIFIED ? "" : `${AttributeSource[r.source].toLowerCase()} attribute `;

  const values = describeValues([...r.values, ...r.patterns.map((p) => `/${p}/`)]);

  const bounds = [r.min !== undefined && ` ≥ ${r.min}`, r.max !== undefined && ` ≤ ${r.max}`]
    .filter(Boolean)
    .join(" and");

  return `${r.invert ? "without" : "with"} ${source}${r.key}${values}${values && bounds && " or"}${bounds}`;
}

function describeValues(values: string[]): string {
  const more = values.length - maxValues;
  const shown = more > 1 ? [...values.slice(0, maxValues), `${more} more`] : values;
  return shown.length ? ` = ${shown.join(" or ")}` : "";
}

function describeConditions(list: ConditionList, separator: string): string {
  const parts = list.conditions.map((c) => {
    const text = describeRule(c.rule);
    return c.rule.case?.endsWith("Of") ? `(${text})` : text;
  });

  const scope = { [Scope.SPAN]: ", in the same span", [Scope.ROOT]: ", in the root span" }[list.scope as number] ?? "";
  return parts.join(separator) + scope;
}

/** Describes the fraction or rate of matching traces that a policy keeps. */
export function describeRate(p: Policy, budgets: readonly Budget[]): string {
  const percent = (ratio: number) => formatPercent(ratio) + (p.proportional ? " of received" : "");
  if (p.rule.case === "probabilistic") return percent(p.rule.value.ratio);
  switch (p.share.case) {
    case "ratio":
      return percent(p.share.value);
    case "budget": {
      const name = p.share.value;
      return describeBudget(budgets.find((b) => b.name === name));
    }

    case "drop":
      return p.share.value ? "none" : "all";
    default:
      return "all";
  }
}

function describeBudget(b: Budget | undefined): string {
  switch (b?.target.case) {
    case "tracesPerSecond":
      return `${formatShort(b.target.value)} traces/s`;
    case "spansPerSecond":
      return `${formatShort(b.target.value)} spans/s`;
    case "bytesPerSecond":
      return `${formatBytes(b.target.value)}/s`;
    case "ratio":
      return `${formatPercent(b.target.value)} overall`;
    default:
      return "unknown budget";
  }
}

/** The adaptive sampling rate for one key of a budgeted policy. */
export interface AdaptiveRate {
  policy: string;
  /** Values of the policy's key fields; empty if it has none. */
  key: string[];
  /** Current sampling probability, from 0 to 1. */
  probability: number;
}

/**
 * Returns current rates in ascending order. Skips thresholds of removed policies, which linger for a
 * few seconds.
 */
export function adaptiveRates(set: PolicySet): AdaptiveRate[] {
  const limited = new Set(set.policies.filter((p) => p.share.case === "budget").map((p) => p.name));

  return set.thresholds
    .filter((t) => limited.has(t.policy))
    .map((t) => ({
      policy: t.policy,
      key: t.key ? t.key.split("\u001f") : [],
      probability: thresholdProbability(t.threshold),
    }))
    .sort((a, b) => a.probability - b.probability);
}

/**
 * Converts a rejection threshold of 1 to 14 hex digits to a sampling probability. Returns NaN if it
 * is invalid.
 */
export function thresholdProbability(threshold: string): number {
  if (!/^[0-9a-f]{1,14}$/.test(threshold)) return Number.NaN;
  return 1 - Number.parseInt(threshold.padEnd(14, "0"), 16) / 2 ** 56;
}
