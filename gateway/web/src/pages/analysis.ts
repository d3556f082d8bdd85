// Entry point of the lazily loaded trace analysis views.

export { Bottlenecks, RegionComparison } from "./compare";
export { ExecutionOrderView } from "./execution-order";
export { FlameView } from "./flame";
export { TraceDiffView } from "./trace-diff";
