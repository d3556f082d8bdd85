// Package web embeds the Triflow web UI.
//
// The TypeScript sources in src/ are built into dist/, which is not committed. The UI is embedded
// only with the web build tag, so the rest of Triflow builds without Node.js.
//
// After "npm ci", these commands are available in this directory:
//
//	npm run dev            start a dev server that proxies to TRIFLOW_URL (default 127.0.0.1:8080)
//	npm run build          build dist/
//	npm test               run the unit tests
//	npm run e2e:mock       run browser tests against a mock gateway
//	npm run e2e            wait for an incident at TRIFLOW_URL and approve its plan
//	npm run e2e:ingestion  test the Ingestion page at TRIFLOW_URL; the first test needs an empty
//	                       instance and the others need telemetry from the demo shop
//
// Browser tests use /usr/bin/chromium unless CHROMIUM is set.
//
// The server must respond to client-side routes such as /traces/<id> with index.html. Files in
// assets/ have content-hashed names and are immutable; all others must be revalidated. The UI works
// under this Content Security Policy:
//
//	default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; font-src 'self';
//	connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'
package web
