package main

import (
	"context"
	"errors"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// checkSenders returns an error if other hosts can send telemetry without credentials, or if no
// ingestion instance responds. Plans store the text of the error, so it does not include the cause.
func (p *process) checkSenders(ctx context.Context) error {
	client := ingestionv1.NewIngestionServiceClient(p.conn("ingestion"))

	configs, err := client.ListRuntimeConfigs(ctx, &ingestionv1.ListRuntimeConfigsRequest{})
	if err != nil {
		p.log.Warn("failed to read the authentication settings of ingestion", "error", err)
		return errors.New("ingestion is unreachable, so it is unknown whether senders need a token")
	}

	if configs.GetAcceptsAnonymousSenders() {
		return errors.New("other hosts can send telemetry without a token; " +
			"set --auth-file on every ingestion instance, or --remediation-allow-unauthenticated on remediation")
	}

	return nil
}
