package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"connectrpc.com/connect"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/proto/gen/triflow/logs/v1/logsv1connect"
)

// logsTraceCmd lists the log records of a trace.
type logsTraceCmd struct {
	clientFlags
	TraceID       string  `arg:"" help:"Trace ID, 32 hex digits."`
	MinConfidence float64 `help:"Omit matches with a lower confidence, 0 to 1."`
}

// Run prints one row per record, oldest first.
func (c logsTraceCmd) Run(ctx context.Context, out io.Writer) error {
	req := connect.NewRequest(&logsv1.GetTraceLogsRequest{TraceId: c.TraceID, MinConfidence: c.MinConfidence})
	resp, err := logsv1connect.NewLogsServiceClient(c.client(), c.Server).GetTraceLogs(ctx, req)
	if err != nil {
		return fmt.Errorf("get trace logs: %w", err)
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "TIME\tSERVICE\tSPAN\tMETHOD\tCONFIDENCE\tBODY")
	for _, m := range resp.Msg.GetMatches() {
		r, method := m.GetLog(), strings.TrimPrefix(m.GetMethod().String(), "MATCH_METHOD_")
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%.2f\t%q\n", r.GetTime().AsTime().Format("15:04:05.000Z"),
			r.GetServiceId(), m.GetSpanId(), strings.ToLower(method), m.GetConfidence(), r.GetBody())
	}
	for _, warning := range resp.Msg.GetWarnings() {
		fmt.Fprintln(w, "Warning:", warning)
	}
	return w.Flush()
}
