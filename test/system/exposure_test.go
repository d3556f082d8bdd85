package system

import "testing"

func TestListenersOnAllInterfacesWarnWithoutAuthentication(t *testing.T) {
	t.Parallel()

	p := start(t, "all", "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "0.0.0.0:0",
		"--gateway-listen", "0.0.0.0:0", "--admin", "127.0.0.1:0", "--sampling-opamp", "127.0.0.1:0")

	p.match(`WARN.*anyone who can reach this address can send telemetry.*--auth-file`)
	p.match(`WARN.*anyone who can reach this address can read and delete data.*--auth-file`)
	p.match(`Home page +http://127\.0\.0\.1:\d+`)
	p.match(`http://127\.0\.0\.1:\d+ over HTTP`)
}
