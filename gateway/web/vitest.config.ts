import { defineConfig } from "vitest/config";

// The timeout leaves room for the large layout tests on a busy machine.
export default defineConfig({ test: { include: ["src/**/*.test.ts"], environment: "node", testTimeout: 60_000 } });
