package assembly

import (
	"errors"
	"fmt"
	"time"
)

// Config configures trace assembly, storage and forwarding.
type Config struct {
	TraceIdleTimeout  time.Duration            `name:"trace-idle-timeout" default:"6s" help:"Time without new spans after which a trace with a root span is decided (100ms to 1m)."`
	TraceMaxWait      time.Duration            `name:"trace-max-wait" default:"30s" help:"Maximum time from the first span of a trace to its decision (trace-idle-timeout to 50s)."`
	MaxTraceSpans     int                      `name:"max-trace-spans" default:"100000" help:"Span count at which a trace is decided early (1 to 10000000). Later spans follow the decision."`
	MaxTraceBytes     int64                    `name:"max-trace-bytes" default:"67108864" help:"Size at which a trace is decided early (at least 4096)."`
	MaxPendingBytes   int64                    `name:"max-pending-bytes" default:"268435456" help:"Memory limit for undecided spans (at least 1 MiB). Ingestion is backpressured at the limit."`
	ProvisionalAfter  time.Duration            `name:"provisional-after" default:"1m" help:"Duration of a sampling service outage after which the last known policies decide provisionally (1s to 24h)."`
	OrphanTimeout     time.Duration            `name:"orphan-timeout" default:"5m" help:"Time without new spans after which a missing parent is reported as a control-flow fault (1s to 1h)."`
	Retention         time.Duration            `name:"retention" default:"72h" help:"Retention period for kept traces (at least 1m)."`
	MaxStoreBytes     int64                    `name:"max-store-bytes" default:"21474836480" help:"Maximum compressed size of kept traces (at least 1 MiB). The oldest are deleted first."`
	Step              time.Duration            `name:"step" default:"5s" help:"Resolution of the span metrics sent to anomaly detection (at least 1s and a divisor of 1m)."`
	SeriesGrace       time.Duration            `name:"series-grace" default:"10s" help:"Time to wait for late spans before publishing a metric step (0s to 1m)."`
	MaxServices       int                      `name:"max-services" default:"1000" help:"Maximum services and dependencies in span metrics. The rest are aggregated as other."`
	MaxOperations     int                      `name:"max-operations" default:"500" help:"Maximum operations per service in span metrics (1 to 500). The rest are aggregated as other."`
	MaxEdges          int                      `name:"max-edges" default:"10000" help:"Maximum service graph edges. The rest are aggregated as other."`
	ServiceMaxWait    map[string]time.Duration `name:"service-max-wait" help:"Per-service overrides of trace-max-wait. The longest override among a trace's services applies." placeholder:"SERVICE=DURATION;…"`
	Forward           []string                 `name:"forward" help:"OTLP endpoints to forward kept traces to, in failover order (grpc://, grpcs://, http:// or https:// with host and port)." placeholder:"URL,…"`
	ForwardTokenFile  string                   `name:"forward-token-file" type:"path" help:"File containing the bearer token for the forwarding endpoints." placeholder:"FILE"`
	ForwardConfigFile string                   `name:"forward-config-file" type:"path" help:"YAML file of additional OTLP destinations, in the format of ingestion-routes. Each receives all kept traces." placeholder:"FILE"`
	ForwardMaxBytes   int64                    `name:"forward-max-bytes" default:"1073741824" help:"Maximum forwarding backlog on disk (at least 64 MiB). The older half is dropped when it is full."`
	MaxSpanSeries     int                      `name:"max-span-series" default:"20000" help:"Maximum span histograms by service, name, kind and status (1 to 1000000). The rest are aggregated as other."`
}

// Validate returns all configuration errors, joined.
func (c Config) Validate() error {
	var errs []error
	check := func(ok bool, field string, got any, want string) {
		if !ok {
			errs = append(errs, fmt.Errorf("assembly.%s must be %s, got %v", field, want, got))
		}
	}
	check(c.TraceIdleTimeout >= 100*time.Millisecond && c.TraceIdleTimeout <= time.Minute, "trace-idle-timeout", c.TraceIdleTimeout, "between 100ms and 1m")
	check(c.TraceMaxWait >= c.TraceIdleTimeout && c.TraceMaxWait <= 50*time.Second, "trace-max-wait", c.TraceMaxWait, fmt.Sprintf("between %v and 50s", c.TraceIdleTimeout))
	check(c.MaxTraceSpans >= 1 && c.MaxTraceSpans <= 10_000_000, "max-trace-spans", c.MaxTraceSpans, "between 1 and 10000000")
	check(c.MaxTraceBytes >= 4096, "max-trace-bytes", c.MaxTraceBytes, "at least 4096")
	check(c.MaxPendingBytes >= 1<<20, "max-pending-bytes", c.MaxPendingBytes, "at least 1048576")
	check(c.OrphanTimeout >= time.Second && c.OrphanTimeout <= time.Hour, "orphan-timeout", c.OrphanTimeout, "between 1s and 1h")
	check(c.ProvisionalAfter >= time.Second && c.ProvisionalAfter <= 24*time.Hour, "provisional-after", c.ProvisionalAfter, "between 1s and 24h")
	check(c.Retention >= time.Minute, "retention", c.Retention, "at least 1m")
	check(c.MaxStoreBytes >= 1<<20, "max-store-bytes", c.MaxStoreBytes, "at least 1048576")
	check(c.Step >= time.Second && c.Step <= time.Minute && time.Minute%c.Step == 0, "step", c.Step, "at least 1s and a divisor of 1m")
	check(c.SeriesGrace >= 0 && c.SeriesGrace <= time.Minute, "series-grace", c.SeriesGrace, "between 0s and 1m")
	check(c.MaxServices >= 1, "max-services", c.MaxServices, "at least 1")
	check(c.MaxOperations >= 1 && c.MaxOperations <= 500, "max-operations", c.MaxOperations, "between 1 and 500")
	check(c.MaxEdges >= 1, "max-edges", c.MaxEdges, "at least 1")
	for service, d := range c.ServiceMaxWait {
		check(d >= c.TraceIdleTimeout && d <= 50*time.Second, "service-max-wait["+service+"]", d, fmt.Sprintf("between %v and 50s", c.TraceIdleTimeout))
	}
	check(c.ForwardMaxBytes >= 64<<20, "forward-max-bytes", c.ForwardMaxBytes, "at least 67108864")
	check(c.MaxSpanSeries >= 1 && c.MaxSpanSeries <= 1_000_000, "max-span-series", c.MaxSpanSeries, "between 1 and 1000000")
	return errors.Join(errs...)
}
