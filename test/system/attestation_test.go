package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/triflow/triflow/sdk/processor"
)

// An application exports to two attestation peers. They must agree until one receives a modified
// batch.
func TestAttestationDetectsModifiedBatch(t *testing.T) {
	t.Parallel()
	names, data, ports := []string{"east", "west"}, []string{tempPath(t, "east"), tempPath(t, "west")}, freePorts(t, 2)
	peers := "instances:\n"
	for i, name := range names {
		require.NoError(t, os.MkdirAll(filepath.Join(data[i], "ingestion"), 0o700))
		public, err := exec.Command(binaryPath, "attestation-key", filepath.Join(data[i], "ingestion", "attestation.key")).Output()
		require.NoError(t, err)

		peers += fmt.Sprintf("- {name: %s, address: '127.0.0.1:%s', public_key: '%s'}\n", name, ports[i], strings.TrimSpace(string(public)))
	}

	file := filepath.Join(t.TempDir(), "peers.yaml")
	require.NoError(t, os.WriteFile(file, []byte(peers), 0o600))
	var all []*system
	both := &teeExporter{}
	for i, name := range names {
		s := startAll(t, data[i], "--ingestion-name", name, "--ingestion-attestation-peers", file, "--attestation-listen", "127.0.0.1:"+ports[i])
		e, err := otlptracegrpc.New(t.Context(), otlptracegrpc.WithEndpoint(s.otlp), otlptracegrpc.WithInsecure())
		require.NoError(t, err)

		all, both.exporters = append(all, s), append(both.exporters, e)
	}

	p, err := processor.New(both)
	require.NoError(t, err)

	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(p))
	defer func() { require.NoError(t, provider.Shutdown(context.WithoutCancel(t.Context()))) }()

	batch := func() {
		for range 3 {
			_, span := provider.Tracer("shop").Start(t.Context(), "pay")
			span.End()
		}
		require.NoError(t, provider.ForceFlush(t.Context()))
	}

	batch()

	for i, s := range all {
		self, other := "collector/"+names[i], "collector/"+names[1-i]
		s.gateway.await(time.Minute, "receipts in both directions", func() bool {
			return s.receipts(self, other) == 1 && s.receipts(other, self) == 1
		})
		require.Empty(t, s.byzantineFaults())
	}

	both.tamper = true
	batch()

	for _, s := range all {
		s.gateway.await(time.Minute, "a Byzantine fault", func() bool { return len(s.byzantineFaults()) == 1 })
		require.Equal(t, "east, west", s.byzantineFaults()[0].Subject)
		require.Contains(t, s.byzantineFaults()[0].Text, "batch 4 of default/")
		s.gateway.match(`level=WARN .*fault.class=FAULT_CLASS_BYZANTINE`)
	}
}

type byzantineFault struct{ Subject, Text string }

func (s *system) byzantineFaults() []byzantineFault {
	var list struct{ Faults []byzantineFault }
	s.get("/api/v1/ingestion/faults?class=FAULT_CLASS_BYZANTINE", &list)
	return list.Faults
}

// receipts returns the number of receipts sent between two nodes of the data flow graph.
func (s *system) receipts(from, to string) int {
	var graph struct {
		Edges []struct {
			From, To, Direction string
			Items               int `json:",string"`
		}
	}
	s.get("/api/v1/ingestion/dataflow", &graph)

	for _, e := range graph.Edges {
		if e.From == from && e.To == to && e.Direction == "FLOW_DIRECTION_LATERAL" {
			return e.Items
		}
	}
	return 0
}

// teeExporter sends each batch to all exporters. If tamper is set, the last gets a modified copy.
type teeExporter struct {
	exporters []*otlptrace.Exporter
	tamper    bool
}

func (e *teeExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	var errs []error
	for i, to := range e.exporters {
		if e.tamper && i == len(e.exporters)-1 {
			spans = slices.Clone(spans)
			spans[1] = modifiedSpan{spans[1]}
		}

		errs = append(errs, to.ExportSpans(ctx, spans))
	}
	return errors.Join(errs...)
}

func (e *teeExporter) Shutdown(ctx context.Context) error {
	var errs []error
	for _, to := range e.exporters {
		errs = append(errs, to.Shutdown(ctx))
	}
	return errors.Join(errs...)
}

// modifiedSpan adds an attribute to a span.
type modifiedSpan struct{ sdktrace.ReadOnlySpan }

func (s modifiedSpan) Attributes() []attribute.KeyValue {
	return append(slices.Clone(s.ReadOnlySpan.Attributes()), attribute.Bool("changed", true))
}
