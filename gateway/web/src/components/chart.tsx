// Lazy entry points that keep uPlot out of the initial bundle.
import { lazy } from "./lazy";

export const Chart = lazy("chart", async () => (await import("./plot")).Chart);

// Sparklines are decorative, so they have no loading or error state.
export const Sparkline = lazy(
  "sparkline",
  async () => (await import("./plot")).Sparkline,
  () => <div class="sparkline" />,
);

export const HeatMap = lazy("heat map", async () => (await import("./heat-map")).HeatMap);
