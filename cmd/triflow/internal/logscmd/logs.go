// Package logscmd implements the commands that analyze logs.
package logscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/logmining/drain"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/proto/gen/triflow/logs/v1/logsv1connect"
	"github.com/triflow/triflow/services/logs"
)

const (
	// parseBatchRecords is the number of records after which evicted templates are released.
	parseBatchRecords = 1000
	// parseProgressRecords is the number of records between two progress messages.
	parseProgressRecords = 250_000
)

// Parse mines templates from files.
type Parse struct {
	Files []string `arg:"" help:"UTF-8 log files, or - for standard input. Indented lines and stack traces belong to the preceding record."`
}

// Run writes the templates to standard output and progress to standard error.
func (c Parse) Run(ctx context.Context, k *kong.Context) error {
	miner := drain.New("", drain.Limits{Templates: logs.MaxTemplates, Tokens: logs.MaxTokens})
	records := 0
	for _, path := range c.Files {
		add := func(line int, text string) error {
			miner.Add(drain.Line{Text: text})
			records++
			if records%parseBatchRecords == 0 {
				miner.Changed()
			}
			if records%parseProgressRecords == 0 {
				fmt.Fprintf(k.Stderr, "Processed %d records, up to line %d of %s.\n", records, line, path)
			}
			return ctx.Err()
		}
		if err := cli.ReadFileOrStdin(path, func(in io.Reader) error { return readRecords(in, add) }); err != nil {
			return err
		}
	}
	return printMinedTemplates(k.Stdout, miner)
}

func printMinedTemplates(out io.Writer, miner *drain.Miner) error {
	templates := slices.SortedFunc(miner.All, compareTemplates)

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "COUNT\tTEMPLATE")

	for _, t := range templates {
		fmt.Fprintf(w, "%d\t%s\n", t.Count, t.Text())
	}
	return w.Flush()
}

// compareTemplates orders templates by descending count and then by text.
func compareTemplates(a, b *drain.Template) int {
	if a.Count != b.Count {
		return cmp.Compare(b.Count, a.Count)
	}
	return cmp.Compare(a.Text(), b.Text())
}

// Sequences lists frequent sequences of log templates.
type Sequences struct {
	cli.ClientFlags
	Service     string    `help:"Include only the records of the service with this name or ID."`
	Start       time.Time `help:"Start of the time range (RFC 3339 or now-2h)."`
	End         time.Time `help:"End of the time range (RFC 3339 or now-2h)."`
	GroupBy     string    `enum:"trace,session" default:"trace" help:"Group records by trace or session."`
	MinSupport  int32     `help:"Minimum number of sequences that contain a pattern. Without either minimum, 2."`
	MinShare    float64   `help:"Minimum fraction of sequences that contain a pattern. Without either minimum, 0.05."`
	MaxLength   int32     `help:"Maximum steps per pattern (1 to 500)."`
	MaxPatterns int32     `default:"100" help:"Maximum patterns to print (1 to 10000)."`
	All         bool      `help:"Print all frequent patterns instead of only the closed ones."`
}

// Run prints the patterns, most frequent first.
func (c Sequences) Run(ctx context.Context, out io.Writer) error {
	req := &logsv1.ListSequencesRequest{
		Service: c.Service, StartTime: cli.TimestampOrNil(c.Start), EndTime: cli.TimestampOrNil(c.End),
		GroupBy: c.GroupBy, MinSupport: c.MinSupport, MinShare: c.MinShare,
		MaxLength: c.MaxLength, MaxPatterns: c.MaxPatterns, All: c.All,
	}
	resp, err := logsv1connect.NewLogsServiceClient(c.Client(), c.Server).ListSequences(ctx, connect.NewRequest(req))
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
			template := cmp.Or(s.GetTemplate(), s.GetTemplateId())
			fmt.Fprintf(&b, "%3d. %s: %s\n", i+1, cli.ServiceLabel(s.GetServiceId()), template)
		}
	}
	return b.String()
}

// Parameters lists the most frequent parameter values of a template.
type Parameters struct {
	cli.ClientFlags
	TemplateID string `arg:"" help:"Template ID, 16 hex digits."`
}

// Run prints one row per parameter and value.
func (c Parameters) Run(ctx context.Context, out io.Writer) error {
	req := connect.NewRequest(&logsv1.ListParametersRequest{TemplateId: c.TemplateID})
	resp, err := logsv1connect.NewLogsServiceClient(c.Client(), c.Server).ListParameters(ctx, req)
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

// Trace lists the log records of a trace.
type Trace struct {
	cli.ClientFlags
	TraceID       string  `arg:"" help:"Trace ID, 32 hex digits."`
	MinConfidence float64 `help:"Omit matches with a lower confidence, 0 to 1."`
}

// Run prints one row per record, oldest first.
func (c Trace) Run(ctx context.Context, out io.Writer) error {
	req := connect.NewRequest(&logsv1.GetTraceLogsRequest{TraceId: c.TraceID, MinConfidence: c.MinConfidence})
	resp, err := logsv1connect.NewLogsServiceClient(c.Client(), c.Server).GetTraceLogs(ctx, req)
	if err != nil {
		return fmt.Errorf("get trace logs: %w", err)
	}

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "TIME\tSERVICE\tSPAN\tMETHOD\tCONFIDENCE\tBODY")

	for _, m := range resp.Msg.GetMatches() {
		r := m.GetLog()
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%.2f\t%q\n", r.GetTime().AsTime().Format("15:04:05.000Z"),
			cli.ServiceLabel(r.GetServiceId()), m.GetSpanId(), incidentreport.EnumWord(m.GetMethod()), m.GetConfidence(), r.GetBody())
	}

	for _, warning := range resp.Msg.GetWarnings() {
		fmt.Fprintln(w, "Warning:", warning)
	}
	return w.Flush()
}
