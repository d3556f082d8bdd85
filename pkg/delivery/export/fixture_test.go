package export_test

import (
	"bytes"
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/balance"
	"github.com/triflow/triflow/pkg/delivery/breaker"
	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/delivery/handoff"
)

// request returns an encoded request with one span of the given name per trace ID.
func request(t *testing.T, name string, ids ...byte) []byte {
	var spans []*tracev1.Span
	for _, id := range ids {
		spans = append(spans, &tracev1.Span{
			TraceId: bytes.Repeat([]byte{id}, 16), SpanId: bytes.Repeat([]byte{id}, 8), Name: name,
		})
	}

	b, err := proto.Marshal(&collectorv1.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{{
		Resource: &resourcev1.Resource{Attributes: []*commonv1.KeyValue{{Key: "service.name"}}},
		ScopeSpans: []*tracev1.ScopeSpans{
			{Scope: &commonv1.InstrumentationScope{Name: "lib"}, Spans: spans[:1]}, {Spans: spans[1:]},
		},
	}}})
	require.NoError(t, err)
	return b
}

// fixture is a running exporter and its reported faults.
type fixture struct {
	*export.Exporter
	t      *testing.T
	faults chan export.Fault
	stop   func()
}

// fastConfig returns a configuration with millisecond backoff, probe and breaker intervals.
func fastConfig(policy export.BalancePolicy, backends ...*backend) export.Config {
	cfg := export.Config{
		Name: "tempo", Signal: traces, Balance: policy, Timeout: 20 * time.Second,
		Retry:   export.RetryConfig{Initial: time.Millisecond, Max: 5 * time.Millisecond},
		Batch:   export.BatchConfig{Linger: time.Millisecond},
		Breaker: breaker.Settings{OpenTimeout: func(int) time.Duration { return 5 * time.Millisecond }},
		Health:  balance.HealthSettings{Interval: 5 * time.Millisecond},
	}
	for i, b := range backends {
		cfg.Endpoints = append(cfg.Endpoints, export.Endpoint{
			URL: b.url(), Priority: i, Headers: map[string]string{"X-Scope-OrgID": "acme"},
		})
	}
	return cfg
}

func run(t *testing.T, cfg export.Config) *fixture { return runWith(t, cfg, deps(slog.DiscardHandler)) }

func runWith(t *testing.T, cfg export.Config, d export.Deps) *fixture {
	r := &fixture{t: t, faults: make(chan export.Fault, 1000)}
	d.OnFault = func(f export.Fault) {
		select {
		case r.faults <- f:
		default: // the test is not consuming faults
		}
	}
	x, err := export.New(cfg, d)
	require.NoError(t, err)

	r.Exporter = x
	ctx, cancel := context.WithCancel(context.Background())
	runErr := make(chan error, 1)
	go func() { runErr <- x.Run(ctx) }()

	r.stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-runErr)
	})
	t.Cleanup(r.stop)
	return r
}

// push returns a channel that is closed by Done. A second Done panics.
func (fi *fixture) push(payload []byte, items int) <-chan struct{} {
	fi.t.Helper()

	done := make(chan struct{})
	own := bytes.Clone(payload)
	require.NoError(fi.t, fi.Push(fi.t.Context(), handoff.Batch{
		Sender: "a", Position: 1, Items: items, Signal: traces, Payload: own,
		Done: func() { clear(own); close(done) }, // simulate buffer reuse
	}))
	return done
}

// waitFault returns the next fault of the given kind.
func (fi *fixture) waitFault(kind string) export.Fault {
	fi.t.Helper()

	for {
		select {
		case f := <-fi.faults:
			if f.Kind == kind {
				return f
			}
		case <-fi.t.Context().Done():
			fi.t.FailNow()
		}
	}
}
