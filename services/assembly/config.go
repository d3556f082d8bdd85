package assembly

import (
	"errors"
	"fmt"
	"time"
)

// Config configures trace assembly, storage and forwarding.
type Config struct {
	Quiet            time.Duration            `name:"quiet" default:"6s" help:"How long a trace with a root must be quiet before it is decided, 100ms to 1m."`
	Deadline         time.Duration            `name:"deadline" default:"30s" help:"How long after its first span a trace is decided in any case, quiet to 50s."`
	MaxTraceSpans    int                      `name:"max-trace-spans" default:"100000" help:"Spans with which a trace is decided early, 1 to 10000000; what comes later follows the decision."`
	MaxTraceBytes    int64                    `name:"max-trace-bytes" default:"67108864" help:"Bytes with which a trace is decided early, at least 4096."`
	MaxPendingBytes  int64                    `name:"max-pending-bytes" default:"268435456" help:"Memory for spans that are not decided, at least 1048576 bytes; beyond, ingestion has to wait."`
	ProvisionalAfter time.Duration            `name:"provisional-after" default:"1m" help:"How long sampling may be away until traces are decided by the policies read last, 1s to 24h. Sampling agrees when it is back."`
	LostAfter        time.Duration            `name:"lost-after" default:"5m" help:"How long a trace must be silent until a parent that never came is a lost control signal, 1s to 1h."`
	Retention        time.Duration            `name:"retention" default:"72h" help:"How long kept traces are stored, at least 1m."`
	MaxStoreBytes    int64                    `name:"max-store-bytes" default:"21474836480" help:"Compressed bytes of kept traces, at least 1048576; beyond, the oldest go."`
	Step             time.Duration            `name:"step" default:"5s" help:"Width of the steps in which requests are counted and passed to anomaly, 1s to 1m, a divisor of 1m."`
	SeriesGrace      time.Duration            `name:"series-grace" default:"10s" help:"How long after the end of a step its series are passed on, 0s to 1m: late spans and undecided traces count until then."`
	MaxServices      int                      `name:"max-services" default:"1000" help:"Services and dependencies counted, at least 1; what comes beyond counts as other."`
	MaxOperations    int                      `name:"max-operations" default:"500" help:"Operations counted of a service, 1 to 500; what comes beyond counts as other."`
	MaxEdges         int                      `name:"max-edges" default:"10000" help:"Edges counted, at least 1; what comes beyond counts as other."`
	Deadlines        map[string]time.Duration `name:"deadlines" help:"Deadlines of traces with a span of a service that takes longer, or need not be waited for so long; the longest counts. Quiet to 50s each." placeholder:"SERVICE=DURATION;…"`
	Forward          []string                 `name:"forward" help:"OTLP backends that get every kept trace too, as grpc://, grpcs://, http:// or https:// with host and port. The first that works gets them." placeholder:"URL,…"`
	ForwardToken     string                   `name:"forward-token" type:"path" help:"File with the bearer token for these backends; none by default." placeholder:"FILE"`
	ForwardFile      string                   `name:"forward-file" type:"path" help:"File with more OTLP backends that get every kept trace too, in YAML: destinations as in the file of ingestion-routes, with headers, secrets and certificates. Each gets all." placeholder:"FILE"`
	ForwardBytes     int64                    `name:"forward-bytes" default:"1073741824" help:"Bytes on disk that wait for these backends, at least 64 MiB; beyond, the older half is left out."`
	MaxSpanSeries    int                      `name:"max-span-series" default:"20000" help:"Histograms of spans for Prometheus, by service, name, kind and status, 1 to 1000000; what comes beyond counts as other."`
}

// Validate returns all configuration errors, joined.
func (c Config) Validate() error {
	var faults []error
	check := func(ok bool, field string, got any, want string) {
		if !ok {
			faults = append(faults, fmt.Errorf("assembly.%s: %v, want %s", field, got, want))
		}
	}
	check(c.Quiet >= 100*time.Millisecond && c.Quiet <= time.Minute, "quiet", c.Quiet, "100ms to 1m")
	check(c.Deadline >= c.Quiet && c.Deadline <= 50*time.Second, "deadline", c.Deadline, "assembly.quiet to 50s")
	check(c.MaxTraceSpans >= 1 && c.MaxTraceSpans <= 10_000_000, "max_trace_spans", c.MaxTraceSpans, "1 to 10000000")
	check(c.MaxTraceBytes >= 4096, "max_trace_bytes", c.MaxTraceBytes, "at least 4096")
	check(c.MaxPendingBytes >= 1<<20, "max_pending_bytes", c.MaxPendingBytes, "at least 1048576")
	check(c.LostAfter >= time.Second && c.LostAfter <= time.Hour, "lost_after", c.LostAfter, "1s to 1h")
	check(c.ProvisionalAfter >= time.Second && c.ProvisionalAfter <= 24*time.Hour, "provisional_after", c.ProvisionalAfter, "1s to 24h")
	check(c.Retention >= time.Minute, "retention", c.Retention, "at least 1m")
	check(c.MaxStoreBytes >= 1<<20, "max_store_bytes", c.MaxStoreBytes, "at least 1048576")
	check(c.Step >= time.Second && c.Step <= time.Minute && time.Minute%c.Step == 0, "step", c.Step, "1s to 1m, a divisor of 1m")
	check(c.SeriesGrace >= 0 && c.SeriesGrace <= time.Minute, "series_grace", c.SeriesGrace, "0s to 1m")
	check(c.MaxServices >= 1, "max_services", c.MaxServices, "at least 1")
	check(c.MaxOperations >= 1 && c.MaxOperations <= 500, "max_operations", c.MaxOperations, "1 to 500")
	check(c.MaxEdges >= 1, "max_edges", c.MaxEdges, "at least 1")
	for service, d := range c.Deadlines {
		check(d >= c.Quiet && d <= 50*time.Second, "deadlines["+service+"]", d, "assembly.quiet to 50s")
	}
	check(c.ForwardBytes >= 64<<20, "forward_bytes", c.ForwardBytes, "at least 67108864")
	check(c.MaxSpanSeries >= 1 && c.MaxSpanSeries <= 1_000_000, "max_span_series", c.MaxSpanSeries, "1 to 1000000")
	return errors.Join(faults...)
}
