package gateway

import (
	"fmt"
	"net"
)

// Config configures the gateway.
type Config struct {
	Listen       string `name:"listen" default:"127.0.0.1:8080" help:"Listen address (host:port) for REST, Connect, gRPC and the web UI."`
	TenantHeader string `name:"tenant-header" help:"Header that carries the tenant ID, in addition to X-Scope-OrgID. Set it to the value of --ingestion-tenant-header."`

	// OTLP has the listen addresses of the ingestion service, if it runs in this process.
	OTLP OTLPAddresses `kong:"-"`
}

// OTLPAddresses are the addresses (host:port) to which all tenants send telemetry.
type OTLPAddresses struct{ GRPC, HTTP string }

// Validate returns an error if c is invalid.
func (c Config) Validate() error {
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		return fmt.Errorf("gateway.listen must be host:port, got %q", c.Listen)
	}
	return nil
}
