package system

import "testing"

func TestGatewayOnAllInterfacesWarnsWithoutAuthentication(t *testing.T) {
	t.Parallel()

	p := start(t, "all", "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0",
		"--gateway-listen", "0.0.0.0:0", "--admin", "127.0.0.1:0", "--sampling-opamp", "127.0.0.1:0")

	p.match(`WARN.*anyone who can reach this address.*--auth-file`)
	p.match(`is ready`)
}
