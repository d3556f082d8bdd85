// Package searchcmd implements the commands that search stored traces and logs.
package searchcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/logmining/drain"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/proto/gen/triflow/assembly/v1/assemblyv1connect"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/proto/gen/triflow/logs/v1/logsv1connect"
)

// pageSize is within the limits of both APIs.
const pageSize = 200

// lineTimeFormat formats the UTC time of a span or record.
const lineTimeFormat = "2006-01-02T15:04:05.000Z"

// Search groups the search commands.
type Search struct {
	Traces Traces `cmd:"" help:"List the newest traces that match a query, such as 'service=checkout duration>500ms'."`
	Logs   Logs   `cmd:"" help:"Print the newest log records that match a query, such as 'severity>=warn timeout'."`
}

// Flags are common to both searches.
type Flags struct {
	cli.ClientFlags
	cli.OutputFlags
	Query []string      `arg:"" optional:"" help:"Conditions, as in the web UI. Quote them for the shell, and write NOT instead of a leading minus sign."`
	Since time.Duration `default:"1h" help:"Length of the time range."`
	End   time.Time     `help:"End of the time range (RFC 3339 or now-2h). Defaults to now."`
	Limit int           `default:"50" help:"Maximum number of results."`
}

// Validate checks the numeric flags and the server.
func (f *Flags) Validate() error {
	if f.Since <= 0 || f.Limit < 1 {
		return fmt.Errorf("--since and --limit must be positive, got --since %v --limit %d", f.Since, f.Limit)
	}
	return f.ClientFlags.Validate()
}

func (f *Flags) query() string { return strings.Join(f.Query, " ") }

func (f *Flags) start() *timestamppb.Timestamp {
	end := f.End
	if end.IsZero() {
		end = time.Now()
	}
	return timestamppb.New(end.Add(-f.Since))
}

func (f *Flags) warnEmpty(stderr io.Writer, items string) {
	cli.Warn(stderr, fmt.Sprintf("no matching %s since %s; check the spelling of attributes, or increase --since", items, incidentreport.FormatTime(f.start())))
}

// Traces searches traces or follows spans.
type Traces struct {
	Flags
	Follow bool `short:"f" help:"Print matching spans as they arrive, before sampling, until interrupted. The time range and the limit do not apply."`
}

// Run prints one row per trace, newest first.
func (c *Traces) Run(ctx context.Context, k *kong.Context) error {
	if c.Follow {
		return c.follow(ctx, k)
	}

	req := &assemblyv1.SearchTracesRequest{Query: c.query(), StartTime: c.start(), EndTime: cli.TimestampOrNil(c.End), PageSize: int32(min(c.Limit, pageSize))}
	if _, err := id.ParseTrace(c.query()); err == nil {
		return c.lookUp(ctx, k.Stdout)
	}

	all := new(assemblyv1.SearchTracesResponse)
	for more := true; more; more = req.GetPageToken() != "" && len(all.GetTraces()) < c.Limit {
		page, err := c.Assembly().SearchTraces(ctx, connect.NewRequest(req))
		if err != nil {
			return fmt.Errorf("search traces: %w", err)
		}

		all.Traces = append(all.Traces, page.Msg.GetTraces()...)
		req.PageToken = page.Msg.GetNextPageToken()
	}

	all.Traces = all.Traces[:min(len(all.Traces), c.Limit)]
	if len(all.GetTraces()) == 0 {
		c.warnEmpty(k.Stderr, "traces")
	}
	return c.print(k.Stdout, all)
}

// lookUp prints the trace whose ID is the query, whatever its age.
func (c *Traces) lookUp(ctx context.Context, out io.Writer) error {
	trace, err := c.Assembly().GetTrace(ctx, connect.NewRequest(&assemblyv1.GetTraceRequest{TraceId: c.query(), SummaryOnly: true}))
	if err != nil {
		return fmt.Errorf("get trace: %w", err)
	}
	return c.print(out, &assemblyv1.SearchTracesResponse{Traces: []*assemblyv1.TraceSummary{trace.Msg.GetSummary()}})
}

func (c *Traces) print(out io.Writer, all *assemblyv1.SearchTracesResponse) error {
	table := cli.Table{{"START", "TRACE ID", "DURATION", "SPANS", "ERRORS", "SERVICE", "OPERATION"}}
	for _, t := range all.GetTraces() {
		table.Row(incidentreport.FormatTime(t.GetStartTime()), t.GetTraceId(), t.GetDuration().AsDuration().Round(time.Microsecond).String(),
			strconv.Itoa(int(t.GetSpanCount())), strconv.Itoa(int(t.GetErrorCount())), t.GetRootService(), t.GetRootOperation())
	}
	return c.Write(out, all, table.Format(""))
}

func (c *Traces) follow(ctx context.Context, k *kong.Context) error {
	client := assemblyv1connect.NewAssemblyServiceClient(&http.Client{Transport: c.ClientFlags}, c.Server)
	req := &assemblyv1.TailSpansRequest{Spans: &assemblyv1.SearchTracesRequest{Query: c.query()}}
	stream, err := client.TailSpans(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("follow spans: %w", err)
	}
	defer stream.Close()

	var missing []string
	for stream.Receive() {
		resp := stream.Msg()
		if err := c.Write(k.Stdout, resp, formatSpans(resp.GetSpans())); err != nil {
			return err
		}

		if n := resp.GetDropped(); n > 0 {
			cli.Warn(k.Stderr, fmt.Sprintf("skipped %d spans because they arrive too fast; narrow the query", n))
		}

		for _, address := range resp.GetMissingReplicas() {
			if !slices.Contains(missing, address) {
				cli.Warn(k.Stderr, "spans of assembly replica "+address+" are missing until it is reachable")
			}
		}

		missing = resp.GetMissingReplicas()
	}
	if err := stream.Err(); err != nil && ctx.Err() == nil {
		return fmt.Errorf("follow spans: %w", err)
	}
	return nil
}

func formatSpans(spans []*assemblyv1.SpanSummary) string {
	var b strings.Builder
	for _, s := range spans {
		text := cli.ServiceLabel(s.GetServiceId()) + " " + s.GetName()
		if s.GetStatus().GetCode() == tracev1.Status_STATUS_CODE_ERROR {
			text += " " + cli.Join(": ", "ERROR", s.GetStatus().GetMessage())
		}

		duration := s.GetDuration().AsDuration().Round(time.Microsecond)
		fmt.Fprintf(&b, "%s %s %10v %s\n", s.GetStartTime().AsTime().Format(lineTimeFormat), s.GetTraceId(), duration, cli.SingleLine(text))
	}
	return b.String()
}

// Logs searches or follows log records.
type Logs struct {
	Flags
	Follow bool `short:"f" help:"Print new records until interrupted. The time range and the limit do not apply."`
}

// Run prints one line per record, oldest first.
func (c *Logs) Run(ctx context.Context, k *kong.Context) error {
	req := &logsv1.SearchLogsRequest{Query: c.query()}
	if c.Follow {
		return c.follow(ctx, k, req)
	}

	client := logsv1connect.NewLogsServiceClient(c.AnalysisClient(), c.Server)
	req.StartTime = c.start()
	req.EndTime = cli.TimestampOrNil(c.End)
	req.PageSize = int32(min(c.Limit, pageSize))
	var all []*logsv1.LogRecord
	for more := true; more; more = req.GetPageToken() != "" && len(all) < c.Limit {
		page, err := client.SearchLogs(ctx, connect.NewRequest(req))
		if err != nil {
			return fmt.Errorf("search logs: %w", err)
		}

		all = append(all, page.Msg.GetLogs()...)
		req.PageToken = page.Msg.GetNextPageToken()
	}

	all = all[:min(len(all), c.Limit)]
	if len(all) == 0 {
		c.warnEmpty(k.Stderr, "records")
	}
	slices.Reverse(all)
	return c.Write(k.Stdout, &logsv1.SearchLogsResponse{Logs: all}, formatRecords(all))
}

func (c *Logs) follow(ctx context.Context, k *kong.Context, req *logsv1.SearchLogsRequest) error {
	client := logsv1connect.NewLogsServiceClient(&http.Client{Transport: c.ClientFlags}, c.Server)
	stream, err := client.TailLogs(ctx, connect.NewRequest(&logsv1.TailLogsRequest{Logs: req}))
	if err != nil {
		return fmt.Errorf("follow logs: %w", err)
	}
	defer stream.Close()

	for stream.Receive() {
		if stream.Msg().GetSkipped() {
			cli.Warn(k.Stderr, "records were skipped because they arrive too fast; narrow the query")
		}
		if err := c.Write(k.Stdout, stream.Msg(), formatRecords(stream.Msg().GetLogs())); err != nil {
			return err
		}
	}
	if err := stream.Err(); err != nil && ctx.Err() == nil {
		return fmt.Errorf("follow logs: %w", err)
	}
	return nil
}

func formatRecords(records []*logsv1.LogRecord) string {
	var b strings.Builder
	for _, r := range records {
		text := cmp.Or(r.GetBody(), r.GetEventName())
		fmt.Fprintf(&b, "%s %-5s %s %s\n", r.GetTime().AsTime().Format(lineTimeFormat), severity(r.GetSeverityNumber()),
			cli.SingleLine(cli.ServiceLabel(r.GetServiceId())), cli.SingleLine(drain.Clean(text)))
	}
	return b.String()
}

// severity returns the name of an OTLP severity level.
func severity(number int32) string {
	if number < 1 || number > 24 {
		return "-"
	}
	return []string{"TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"}[(number-1)/4]
}
