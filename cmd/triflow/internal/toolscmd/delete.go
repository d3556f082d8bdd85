package toolscmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/anomaly/v1/anomalyv1connect"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/proto/gen/triflow/logs/v1/logsv1connect"
)

// Delete deletes the telemetry of a tenant.
type Delete struct {
	cli.ClientFlags
	Signals []string `arg:"" enum:"traces,logs,metrics" help:"Signals to delete: traces, logs or metrics. Metrics include the series derived from spans and logs, and the baselines."`
}

// Run deletes the signals in the given order, and stops at the first error. The tenant has no default,
// because a deletion cannot be undone.
func (c Delete) Run(ctx context.Context, out io.Writer) error {
	if c.Tenant == "" {
		return errors.New("a deletion cannot be undone, so name its tenant, such as --tenant=default")
	}

	for _, signal := range c.Signals {
		if err := c.deleteSignal(ctx, signal); err != nil {
			return fmt.Errorf("delete %s: %w", signal, err)
		}
		if _, err := fmt.Fprintf(out, "Deleted the %s of tenant %s.\n", signal, c.Tenant); err != nil {
			return err
		}
	}

	return nil
}

func (c Delete) deleteSignal(ctx context.Context, signal string) (err error) {
	switch signal {
	case "traces":
		client := assemblyv1connect.NewStoreServiceClient(c.AnalysisClient(), c.Server)
		_, err = client.DeleteTraces(ctx, connect.NewRequest(&assemblyv1.DeleteTracesRequest{Tenant: c.Tenant}))
	case "logs":
		client := logsv1connect.NewLogsServiceClient(c.AnalysisClient(), c.Server)
		_, err = client.DeleteLogs(ctx, connect.NewRequest(&logsv1.DeleteLogsRequest{Tenant: c.Tenant}))
	case "metrics":
		client := anomalyv1connect.NewAnomalyServiceClient(c.AnalysisClient(), c.Server)
		_, err = client.DeleteMetrics(ctx, connect.NewRequest(&anomalyv1.DeleteMetricsRequest{Tenant: c.Tenant}))
	}

	return err
}
