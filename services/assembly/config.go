package assembly

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/spancount"
)

// Config configures trace assembly, storage and forwarding.
type Config struct {
	TraceIdleTimeout      time.Duration `name:"trace-idle-timeout" default:"6s" help:"Time without new spans after which a trace with a root span is decided (100ms to 1m)."`
	TraceMaxWait          time.Duration `name:"trace-max-wait" default:"30s" help:"Maximum time from the first span of a trace to its decision (trace-idle-timeout to 50s)."`
	MaxPendingBytes       int64         `name:"max-pending-bytes" type:"bytes" default:"0" help:"Memory limit for undecided spans (at least 1MiB). 0 uses a quarter of memory-limit, or half if assembly runs alone, and at most 256MiB. Near the limit, traces are decided early, possibly before their errors arrive. At the limit, ingestion is backpressured."`
	Retention             time.Duration `name:"retention" default:"0s" help:"Retention period for kept traces, from when they are stored (at least 1m). 0 means 3d, or the existing ClickHouse TTL."`
	MaxStoreBytes         int64         `name:"max-store-bytes" type:"bytes" default:"20GiB" help:"Maximum compressed size of kept traces, counted from when they are stored (at least 1MiB). The oldest are deleted first, also when the volume runs low. Does not apply to ClickHouse."`
	MaxJournalBytes       int64         `name:"max-journal-bytes" type:"bytes" default:"1GiB" help:"Disk space for matching late and repeated spans in span metrics (1MiB to 8GiB), at most 5% of the volume. A quarter as much buffers metrics while the anomaly service is down."`
	Forward               []string      `name:"forward" help:"OTLP endpoints to forward kept traces to, in failover order (grpc://, grpcs://, http:// or https:// with host and port)." placeholder:"URL,…"`
	ForwardConfigFile     string        `name:"forward-config-file" type:"path" help:"YAML file of additional OTLP destinations, in the format of ingestion-routes. Each receives all kept traces." placeholder:"FILE"`
	ForwardDiscardBacklog []string      `name:"forward-discard-backlog" help:"Removed forwarding destinations whose undelivered spans may be discarded. The destination of assembly-forward is named forward." placeholder:"NAME,…"`

	tuning *tuning // nil except in tests
}

// defaultRetention applies if neither the configuration nor ClickHouse has a retention.
const defaultRetention = 3 * 24 * time.Hour

// retention returns the retention of embedded storage.
func (c Config) retention() time.Duration { return cmp.Or(c.Retention, defaultRetention) }

// maxForwardBytes limits the forwarding backlog on disk. The older half is dropped when it is full.
const maxForwardBytes = 1 << 30

// tuning holds the limits and timeouts that have no flag.
type tuning struct {
	// A trace that reaches either limit is decided early. Later spans follow the decision.
	maxTraceSpans int
	maxTraceBytes int64
	// traceLimit is the size at which a trace is truncated.
	traceLimit model.TraceLimit
	// After a sampling outage of this duration, the last known policies decide provisionally.
	provisionalAfter time.Duration
	// After this time without new spans, a missing parent is reported as a control-flow fault.
	orphanTimeout time.Duration
	spanMetrics   spancount.Limits
}

const (
	// A trace may have one span for each queryBytesPerSpan of the memory for queries.
	queryBytesPerSpan = 8 << 10
	// A trace may have one encoded byte for each queryBytesPerByte of that memory.
	queryBytesPerByte = 8
	// traceReadPercent is the part of the memory of one query that reading a stored trace may need. The rest
	// covers the spans beyond the limit, and traces with several findings for each span.
	traceReadPercent = 80
)

// defaultTuning returns the limits for a memory budget, which may be nil.
func defaultTuning(memory *membudget.Budget) *tuning {
	queryBytes := memory.Share(membudget.Queries)
	limit := model.TraceLimit{
		Spans:     int(queryBytes / queryBytesPerSpan),
		Bytes:     queryBytes / queryBytesPerByte,
		ReadBytes: memory.MaxQueryBytes() * traceReadPercent / 100,
	}

	return &tuning{
		maxTraceSpans:    min(100_000, limit.Spans),
		maxTraceBytes:    min(64<<20, limit.Bytes),
		traceLimit:       limit,
		provisionalAfter: time.Minute,
		orphanTimeout:    5 * time.Minute,
		spanMetrics:      spancount.Limits{Services: 2000, Operations: 500, Series: 40_000, Edges: 20_000, Accounts: 50_000, TraceSpans: limit.Spans},
	}
}

// Validate returns all configuration errors, joined.
func (c Config) Validate() error {
	var pendingErr error
	if c.MaxPendingBytes != 0 {
		pendingErr = settings.CheckMin("assembly.max-pending-bytes", settings.Bytes(c.MaxPendingBytes), 1<<20)
	}

	return errors.Join(
		settings.CheckRange("assembly.trace-idle-timeout", c.TraceIdleTimeout, 100*time.Millisecond, time.Minute),
		settings.CheckRange("assembly.trace-max-wait", c.TraceMaxWait, c.TraceIdleTimeout, 50*time.Second),
		pendingErr,
		settings.CheckMin("assembly.retention", c.retention(), time.Minute),
		settings.CheckMin("assembly.max-store-bytes", settings.Bytes(c.MaxStoreBytes), 1<<20),
		settings.CheckRange("assembly.max-journal-bytes", settings.Bytes(c.MaxJournalBytes), 1<<20, 8<<30),
		checkForward(c.Forward),
	)
}

// checkForward rejects URLs that may contain a secret, because they are displayed.
func checkForward(urls []string) error {
	for _, u := range urls {
		if redacted := settings.URL(u).String(); redacted != u || strings.Contains(u, settings.Redacted) {
			return fmt.Errorf("assembly.forward must not contain credentials or a query, got %q; use assembly.forward-config-file", redacted)
		}
	}
	return nil
}
