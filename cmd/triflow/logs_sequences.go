package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/proto/gen/triflow/logs/v1/logsv1connect"
)

// logsSequencesCmd lists frequent sequences of log templates.
type logsSequencesCmd struct {
	clientFlags
	Service     string    `help:"Include only the records of the service with this name or ID."`
	Start       time.Time `help:"Start of the time range (RFC 3339)."`
	End         time.Time `help:"End of the time range (RFC 3339)."`
	GroupBy     string    `enum:"trace,session" default:"trace" help:"Group records by trace or session."`
	MinSupport  int32     `help:"Minimum number of sequences that contain a pattern. Without either minimum, 2."`
	MinShare    float64   `help:"Minimum fraction of sequences that contain a pattern. Without either minimum, 0.05."`
	MaxLength   int32     `help:"Maximum steps per pattern (1 to 500)."`
	MaxPatterns int32     `default:"100" help:"Maximum patterns to print (1 to 10000)."`
	All         bool      `help:"Print all frequent patterns instead of only the closed ones."`
}

// Run prints the patterns, most frequent first.
func (c logsSequencesCmd) Run(ctx context.Context, out io.Writer) error {
	req := &logsv1.ListSequencesRequest{
		Service: c.Service, GroupBy: c.GroupBy, MinSupport: c.MinSupport, MinShare: c.MinShare,
		MaxLength: c.MaxLength, MaxPatterns: c.MaxPatterns, All: c.All,
	}
	if !c.Start.IsZero() {
		req.StartTime = timestamppb.New(c.Start)
	}
	if !c.End.IsZero() {
		req.EndTime = timestamppb.New(c.End)
	}
	resp, err := logsv1connect.NewLogsServiceClient(c.client(), c.Server).ListSequences(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("list log sequences: %w", err)
	}
	_, err = io.WriteString(out, formatSequences(resp.Msg, c.GroupBy))
	return err
}

func formatSequences(r *logsv1.ListSequencesResponse, unit string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Patterns in %d %ss: %d\n", r.GetSequenceCount(), unit, len(r.GetPatterns()))
	for _, warning := range r.GetWarnings() {
		fmt.Fprintf(&b, "Warning: %s\n", warning)
	}
	for _, p := range r.GetPatterns() {
		examples := slices.Concat(p.GetExampleTraceIds(), p.GetExampleSessionIds())
		fmt.Fprintf(&b, "\nSupport %d (%.1f%%), for example %s\n", p.GetSupport(), 100*p.GetShare(), strings.Join(examples, ", "))
		for i, s := range p.GetSteps() {
			fmt.Fprintf(&b, "%3d. %s: %s\n", i+1, s.GetServiceId(), cmp.Or(s.GetTemplate(), s.GetTemplateId()))
		}
	}
	return b.String()
}
