package assembly

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/config/settings"
)

// Config configures trace assembly, storage and forwarding.
type Config struct {
	TraceIdleTimeout  time.Duration            `name:"trace-idle-timeout" default:"6s" help:"Time without new spans after which a trace with a root span is decided (100ms to 1m)."`
	TraceMaxWait      time.Duration            `name:"trace-max-wait" default:"30s" help:"Maximum time from the first span of a trace to its decision (trace-idle-timeout to 50s)."`
	MaxTraceSpans     int                      `name:"max-trace-spans" default:"100000" help:"Span count at which a trace is decided early (1 to 10000000). Later spans follow the decision."`
	MaxTraceBytes     int64                    `name:"max-trace-bytes" type:"bytes" default:"64MiB" help:"Size at which a trace is decided early (at least 4KiB)."`
	MaxPendingBytes   int64                    `name:"max-pending-bytes" type:"bytes" default:"256MiB" help:"Memory limit for undecided spans (at least 1MiB). Ingestion is backpressured at the limit."`
	ProvisionalAfter  time.Duration            `name:"provisional-after" default:"1m" help:"Duration of a sampling service outage after which the last known policies decide provisionally (1s to 1d)."`
	OrphanTimeout     time.Duration            `name:"orphan-timeout" default:"5m" help:"Time without new spans after which a missing parent is reported as a control-flow fault (1s to 1h)."`
	Retention         time.Duration            `name:"retention" default:"3d" help:"Retention period for kept traces, counted from when they are stored (at least 1m)."`
	MaxStoreBytes     int64                    `name:"max-store-bytes" type:"bytes" default:"20GiB" help:"Maximum compressed size of kept traces, counted from when they are stored (at least 1MiB). The oldest are deleted first. Does not apply to ClickHouse."`
	MaxJournalBytes   int64                    `name:"max-journal-bytes" type:"bytes" default:"1GiB" help:"Disk space for matching late and repeated spans in span metrics (1MiB to 8GiB), at most 5% of the volume. A quarter as much buffers metrics while the anomaly service is down."`
	MaxServices       int                      `name:"max-services" default:"1000" help:"Maximum services per tenant in span metrics. The rest are aggregated as other."`
	MaxOperations     int                      `name:"max-operations" default:"500" help:"Maximum operations per service in span metrics (1 to 500). The rest are aggregated as other."`
	MaxEdges          int                      `name:"max-edges" default:"10000" help:"Maximum service graph edges per tenant. The rest are aggregated as other."`
	ServiceMaxWait    map[string]time.Duration `name:"service-max-wait" help:"Per-service overrides of trace-max-wait. The longest override among a trace's services applies." placeholder:"SERVICE=DURATION;…"`
	Forward           []string                 `name:"forward" help:"OTLP endpoints to forward kept traces to, in failover order (grpc://, grpcs://, http:// or https:// with host and port)." placeholder:"URL,…"`
	ForwardTokenFile  string                   `name:"forward-token-file" type:"path" help:"File containing the bearer token for the forwarding endpoints." placeholder:"FILE"`
	ForwardConfigFile string                   `name:"forward-config-file" type:"path" help:"YAML file of additional OTLP destinations, in the format of ingestion-routes. Each receives all kept traces." placeholder:"FILE"`
	ForwardMaxBytes   int64                    `name:"forward-max-bytes" type:"bytes" default:"1GiB" help:"Maximum forwarding backlog on disk (at least 64MiB). The older half is dropped when it is full."`
	MaxSpanSeries     int                      `name:"max-span-series" default:"20000" help:"Maximum combinations of service, version, span name and kind per tenant (1 to 1000000). The rest are aggregated as other."`
}

// Validate returns all configuration errors, joined.
func (c Config) Validate() error {
	errs := []error{
		settings.CheckRange("assembly.trace-idle-timeout", c.TraceIdleTimeout, 100*time.Millisecond, time.Minute),
		settings.CheckRange("assembly.trace-max-wait", c.TraceMaxWait, c.TraceIdleTimeout, 50*time.Second),
		settings.CheckRange("assembly.max-trace-spans", c.MaxTraceSpans, 1, 10_000_000),
		settings.CheckMin("assembly.max-trace-bytes", settings.Bytes(c.MaxTraceBytes), 4096),
		settings.CheckMin("assembly.max-pending-bytes", settings.Bytes(c.MaxPendingBytes), 1<<20),
		settings.CheckRange("assembly.orphan-timeout", c.OrphanTimeout, time.Second, time.Hour),
		settings.CheckRange("assembly.provisional-after", c.ProvisionalAfter, time.Second, 24*time.Hour),
		settings.CheckMin("assembly.retention", c.Retention, time.Minute),
		settings.CheckMin("assembly.max-store-bytes", settings.Bytes(c.MaxStoreBytes), 1<<20),
		settings.CheckRange("assembly.max-journal-bytes", settings.Bytes(c.MaxJournalBytes), 1<<20, 8<<30),
		settings.CheckMin("assembly.max-services", c.MaxServices, 1),
		settings.CheckRange("assembly.max-operations", c.MaxOperations, 1, 500),
		settings.CheckMin("assembly.max-edges", c.MaxEdges, 1),
		settings.CheckMin("assembly.forward-max-bytes", settings.Bytes(c.ForwardMaxBytes), 64<<20),
		checkForward(c.Forward),
		settings.CheckRange("assembly.max-span-series", c.MaxSpanSeries, 1, 1_000_000),
	}
	for service, d := range c.ServiceMaxWait {
		errs = append(errs, settings.CheckRange("assembly.service-max-wait["+service+"]", d, c.TraceIdleTimeout, 50*time.Second))
	}
	return errors.Join(errs...)
}

// checkForward rejects URLs that may contain a secret, because they are displayed.
func checkForward(urls []string) error {
	for _, u := range urls {
		if redacted := settings.URL(u).String(); redacted != u || strings.Contains(u, settings.Redacted) {
			return fmt.Errorf("assembly.forward must not contain credentials or a query, got %q; use assembly.forward-token-file", redacted)
		}
	}
	return nil
}
