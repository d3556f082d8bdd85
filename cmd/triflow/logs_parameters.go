package main

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"

	"connectrpc.com/connect"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/proto/gen/triflow/logs/v1/logsv1connect"
)

// logsParametersCmd lists the most frequent parameter values of a template.
type logsParametersCmd struct {
	clientFlags
	TemplateID string `arg:"" help:"Template ID, 16 hex digits."`
}

// Run prints one row per parameter and value.
func (c logsParametersCmd) Run(ctx context.Context, out io.Writer) error {
	req := connect.NewRequest(&logsv1.ListParametersRequest{TemplateId: c.TemplateID})
	resp, err := logsv1connect.NewLogsServiceClient(c.client(), c.Server).ListParameters(ctx, req)
	if err != nil {
		return fmt.Errorf("list parameters: %w", err)
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "%q, latest %d records\nPARAMETER\tCOUNT\tVALUE\n", resp.Msg.GetTemplate(), resp.Msg.GetRecords())
	for i, p := range resp.Msg.GetParameters() {
		for _, v := range p.GetTopValues() {
			fmt.Fprintf(w, "%d\t%d\t%q\n", i+1, v.GetCount(), v.GetValue())
		}
	}
	return w.Flush()
}
