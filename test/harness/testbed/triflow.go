package testbed

import (
	"context"
	"errors"
	"regexp"

	"github.com/triflow/triflow/test/harness/program"
)

// Triflow is a running "triflow all" process.
type Triflow struct {
	*program.Program
	// URL is the base URL of the gateway, and Endpoint that of the OTLP/HTTP receiver.
	URL, Endpoint string
}

// StartTriflow runs the binary on unused ports with a temporary data directory. The caller must
// call Stop.
func StartTriflow(ctx context.Context, binary string) (*Triflow, error) {
	const anyPort = "127.0.0.1:0"
	p, err := program.Start(binary, nil, "all",
		"--ingestion-grpc", anyPort, "--ingestion-http", anyPort, "--gateway-listen", anyPort, "--admin", anyPort)
	if err != nil {
		return nil, err
	}

	gateway, gatewayErr := p.Match(ctx, regexp.MustCompile(`Home page +(http://[\d.:]+)\S*\s`))
	receiver, receiverErr := p.Match(ctx, regexp.MustCompile(`([\d.]+:\d+) over HTTP`))
	if err := errors.Join(gatewayErr, receiverErr); err != nil {
		return nil, errors.Join(err, p.Kill())
	}
	return &Triflow{Program: p, URL: gateway[0], Endpoint: "http://" + receiver[0]}, nil
}
