import { defineConfig } from "vite";

// The UI expects the API on its own origin, so the dev server proxies to a running Triflow.
const triflow = process.env.TRIFLOW_URL ?? "http://127.0.0.1:8080";

export default defineConfig({
  oxc: { jsx: { runtime: "automatic", importSource: "preact" } },
  build: {
    target: "es2022",
    // The Content Security Policy allows only same-origin files, so do not inline assets.
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
  },
  server: { host: "127.0.0.1", proxy: { "^/triflow\\.": triflow, "^/(api|auth|prometheus|tempo)/": triflow } },
});
