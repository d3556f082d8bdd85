// Package gateway serves the public API (REST, Connect, gRPC and gRPC-Web) and the web UI on one
// port.
//
// The gateway is stateless and proxies each call to the service that implements it. Only methods
// with a google.api.http binding are exposed; internal methods such as Decide, Observe and Push
// have none. With authentication enabled, each method requires a role regardless of protocol.
// Every request is scoped to one tenant, which comes from the token or session, or from the
// X-Scope-OrgID header if authentication is disabled.
//
//	/api/v1/...                  REST
//	/triflow.<service>.v1...     Connect, gRPC, gRPC-Web
//	/jaeger, /tempo, /prometheus compatible query APIs
//	/auth/...                    sign-in and sign-out, if authentication is enabled
//	/openapi.json                OpenAPI 3.1 description
//	/healthz, /readyz, /metrics  same as on the admin listener
//	/                            web UI
package gateway
