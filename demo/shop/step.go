package shop

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// step is one action in handling a job. Steps run in order until one fails.
type step interface {
	do(ctx context.Context, r *replica, j job) error
}

// job identifies the product or order that a request, query or message refers to.
type job struct {
	id string
	// customer is empty in database statements and message handlers.
	customer string
}

// work simulates CPU time by occupying a worker for a random duration.
type work struct{ median time.Duration }

// call sends an HTTP request to another service and propagates its error.
type call struct{ to, pattern string }

// query sends a statement, identified by its summary ("SELECT stock"), to a database service.
type query struct{ to, summary string }

// externalCall simulates a successful request to an uninstrumented host.
type externalCall struct {
	host, pattern string
	median        time.Duration
}

// publish enqueues the job without waiting for a consumer.
type publish struct{ queue string }

// parallel runs steps concurrently, waits for all of them and returns the first error.
type parallel []step

// notFound ends the job with HTTP 404 with the given probability.
type notFound struct{ probability float64 }

// emitLog writes a log record with the given probability. See expandTemplate for placeholders.
type emitLog struct {
	level       slog.Level
	probability float64
	text        string
}

func (w work) do(ctx context.Context, r *replica, _ job) error { return r.compute(ctx, w.median) }

func (p parallel) do(ctx context.Context, r *replica, j job) error {
	errs := make([]error, len(p))
	var wg sync.WaitGroup
	for i, st := range p {
		wg.Go(func() { errs[i] = st.do(ctx, r, j) })
	}
	wg.Wait()

	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func (f notFound) do(_ context.Context, r *replica, _ job) error {
	if r.rand.chance(f.probability) {
		return errNotFound
	}
	return nil
}

func (l emitLog) do(ctx context.Context, r *replica, j job) error {
	if r.rand.chance(l.probability) {
		text, attrs := expandTemplate(l.text, j, r.rand)
		r.log.LogAttrs(ctx, l.level, text, attrs...)
	}
	return nil
}

// containsStep reports whether any step matches, including steps nested in parallel.
func containsStep(steps []step, match func(step) bool) bool {
	for _, st := range steps {
		if group, ok := st.(parallel); ok && containsStep(group, match) {
			return true
		}
		if match(st) {
			return true
		}
	}
	return false
}

// steps returns the steps of all routes, statements and subscriptions.
func (sp spec) steps() []step {
	var all []step
	for _, r := range sp.routes {
		all = append(all, r.steps...)
	}
	if sp.database != nil {
		for _, steps := range sp.database.statements {
			all = append(all, steps...)
		}
	}
	if sp.consumes != nil {
		all = append(all, sp.consumes.steps...)
	}
	return all
}
