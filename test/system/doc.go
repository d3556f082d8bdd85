// Package system contains end-to-end tests. They run the triflow binary, send it OTLP and check the
// results through its APIs. The integration tests add Consul, Redis, a browser and crashes.
package system
