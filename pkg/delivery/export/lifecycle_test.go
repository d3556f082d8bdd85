package export_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/delivery/export"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

func TestShutdownDoesNotCompleteInFlightBatches(t *testing.T) {
	b := newBackend(t, "http", func(int) reply { return reply{status: 503} })
	r := run(t, fastConfig(export.RoundRobin, b))
	done := r.push(request(t, "one", 1), 1)
	b.wait(t, func() bool { return b.requests > 1 })
	r.stop()

	select {
	case <-done:
		t.Fatal("batch completed without being delivered")
	default:
	}
	require.ErrorIs(t, r.Push(t.Context(), handoff.Batch{Signal: traces}), handoff.ErrStopped)
}

func TestPushAppliesBackpressure(t *testing.T) {
	b := newBackend(t, "grpc", func(int) reply { return reply{hang: true} })
	cfg := fastConfig(export.RoundRobin, b)
	cfg.Concurrency, cfg.Batch.Items = 1, 1
	r := run(t, cfg)
	r.push(request(t, "in flight", 1), 1)
	r.push(request(t, "waits", 1), 1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, r.Push(ctx, handoff.Batch{Signal: traces}), context.Canceled)
}

func TestWrongSignalIsRejected(t *testing.T) {
	r := run(t, fastConfig(export.RoundRobin, newBackend(t, "grpc", nil)))
	require.ErrorIs(t, r.Push(t.Context(), handoff.Batch{Signal: handoffv1.Signal_SIGNAL_LOGS}), handoff.ErrPermanent)
}

// sliceSource is an in-memory handoff.Source.
type sliceSource struct {
	entries  []handoff.Entry
	released chan uint64
}

func (s *sliceSource) Next(ctx context.Context, after uint64) (handoff.Entry, error) {
	if after < uint64(len(s.entries)) {
		return s.entries[after], nil
	}
	<-ctx.Done()
	return handoff.Entry{}, ctx.Err()
}

// Read implements handoff.Source.
func (s *sliceSource) Read(context.Context, uint64) ([]byte, error) {
	return nil, handoff.ErrSourceClosed
}

func (s *sliceSource) Released() uint64 { return 0 }

func (s *sliceSource) Release(position uint64) error {
	s.released <- position
	return nil
}

func TestDispatcherDrainsWALThroughExporter(t *testing.T) {
	const n = 50
	flaky := func(n int) reply {
		switch rand.IntN(4) {
		case 0:
			return reply{status: 503}
		case 1:
			return reply{status: 400}
		}
		return reply{}
	}
	a, b := newBackend(t, "http", flaky), newBackend(t, "http", flaky)
	r := run(t, samePriority(export.RoundRobin, a, b))
	l := &sliceSource{released: make(chan uint64, n)}
	for i := range n {
		l.entries = append(l.entries, handoff.Entry{
			Position: uint64(i + 1), Total: uint64(i + 1), Items: 1, Payload: request(t, fmt.Sprint(i), 1),
		})
	}

	p, err := handoff.NewDispatcher(handoff.DispatcherConfig{Sender: "a", Signal: traces, Source: l, Consumer: r})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	runErr := make(chan error, 1)
	go func() { runErr <- p.Run(ctx) }()

	for position := range l.released {
		if position == n {
			break
		}
	}
	cancel()
	require.NoError(t, <-runErr)
	var dropped uint64
	for _, items := range r.Stats().Dropped {
		dropped += items
	}
	require.Equal(t, n, int(dropped)+len(a.names())+len(b.names()))
}

func TestValidateReportsAllErrors(t *testing.T) {
	cfg := export.Config{
		Balance: "random", Concurrency: -1, Timeout: -1, Retry: export.RetryConfig{Initial: time.Minute, Max: time.Second},
		Endpoints: []export.Endpoint{
			{URL: "grpc://host"},
			{URL: "ftp://host:1"},
			{URL: "http://"},
			{URL: "http://a?b=c"},
			{URL: ":"},
			{URL: "grpc://host:1/path"},
			{URL: "http://a:1"},
			{URL: "http://a:1"},
			{URL: "http://b:1", Headers: map[string]string{"a b": ""}},
			{URL: "http://c:1", Headers: map[string]string{"a": "b\n"}},
			{URL: "http://d:1", Headers: map[string]string{"Content-Type": "text/plain"}},
		},
	}
	_, err := export.New(cfg, export.Deps{})
	want := []string{
		"name ", "signal ", "balance ", "concurrency ", "timeout ", "retry.max ",
		"endpoints[0].url", "endpoints[1].url", "endpoints[2].url", "endpoints[3].url", "endpoints[4].url",
		"endpoints[5].url", "endpoints[7].url", "endpoints[8].headers:", "endpoints[9].headers:", "endpoints[10].headers:",
	}
	lines := strings.Split(err.Error(), "\n")
	require.Len(t, lines, len(want), err)

	for i, w := range want {
		require.Contains(t, lines[i], "export: "+w)
	}

	_, err = export.New(export.Config{
		Name: "a", Signal: traces, Endpoints: []export.Endpoint{{URL: "grpc://127.0.0.1:1"}},
	}, export.Deps{})
	require.Equal(t, errors.New("export: Deps.Now and Deps.Rand are required"), err)
}
