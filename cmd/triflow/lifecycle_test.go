package main

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// stopRecorder records the order in which components stop.
type stopRecorder struct {
	mu      sync.Mutex
	stopped []string
}

func (r *stopRecorder) component(name string) func(context.Context) error {
	return func(ctx context.Context) error {
		<-ctx.Done()
		r.mu.Lock()
		defer r.mu.Unlock()

		r.stopped = append(r.stopped, name)
		return nil
	}
}

func TestShutdownOrder(t *testing.T) {
	var o stopRecorder
	p := &process{log: slog.New(slog.DiscardHandler)}
	p.add(stageSampling, "sampling", o.component("sampling"), nil)
	p.add(stageFrontend, "gateway", o.component("gateway"), nil)
	p.add(stageAdmin, "admin", o.component("admin"), nil)
	p.add(stageWorkers, "assembly", o.component("assembly"), nil)
	p.add(stageIngestion, "ingestion", o.component("ingestion"), nil)

	ctx, cancel := context.WithCancel(context.Background())
	require.NoError(t, p.run(ctx, func(context.Context) { cancel() }))
	require.Equal(t, []string{"gateway", "ingestion", "assembly", "sampling", "admin"}, o.stopped)
}

func TestComponentFailureShutsDownInOrder(t *testing.T) {
	var o stopRecorder
	p := &process{log: slog.New(slog.DiscardHandler)}
	broken := errors.New("disk failure")
	p.add(stageAnomaly, "anomaly", func(context.Context) error { return broken }, nil)
	p.add(stageFrontend, "gateway", o.component("gateway"), nil)
	p.add(stageSampling, "sampling", o.component("sampling"), nil)
	err := p.run(context.Background(), func(context.Context) {})
	require.ErrorIs(t, err, broken)
	require.ErrorContains(t, err, "anomaly: ")
	require.True(t, slices.Equal([]string{"gateway", "sampling"}, o.stopped))
}

func TestUnexpectedExitIsAnError(t *testing.T) {
	p := &process{log: slog.New(slog.DiscardHandler)}
	p.add(stageWorkers, "logs", func(context.Context) error { return nil }, nil)
	require.ErrorContains(t, p.run(context.Background(), func(context.Context) {}), "logs: exited unexpectedly")
}
