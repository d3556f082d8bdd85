// Entry point of the lazily loaded trace analysis views.

export { Bottlenecks, Differences } from "./compare";
export { FlamePart } from "./flame";
export { OrderPart } from "./order";
export { TwoPart } from "./two";
