package backend

import (
	"context"
	"iter"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
)

const (
	// checkLimit is the number of traces that show where those of a service begin.
	checkLimit = 5
	// An inner service is checked once a minute, and at most maxChecks times.
	maxChecks = 40
	// maxUnreadOperations is the number of operations beyond which reading a whole service is cheaper.
	maxUnreadOperations = 200
)

// operationsOf yields the operation of each span.
func operationsOf(traces *tracev1.TracesData) iter.Seq2[operation, *tracev1.Span] {
	return func(yield func(operation, *tracev1.Span) bool) {
		for _, resource := range traces.GetResourceSpans() {
			service := serviceOf(resource)

			for _, scope := range resource.GetScopeSpans() {
				for _, span := range scope.GetSpans() {
					if !yield(operation{service: service, name: span.GetName()}, span) {
						return
					}
				}
			}
		}
	}
}

func serviceOf(resource *tracev1.ResourceSpans) string {
	for _, attribute := range resource.GetResource().GetAttributes() {
		if attribute.GetKey() == "service.name" {
			return attribute.GetValue().GetStringValue()
		}
	}
	return ""
}

// origins returns the services in which a few traces of a service begin.
func (j *jaegerSource) origins(ctx context.Context, service string, r Range) (services []string, err error) {
	found, err := j.find(ctx, jaegerQuery{Range: r, operation: operation{service: service}, limit: checkLimit})
	if err != nil {
		return nil, err
	}

	for _, t := range found {
		traces, err := t.decode()
		if err != nil {
			return nil, err
		}

		// Without a root, the earliest span takes its place.
		origin := service

		for op, span := range operationsOf(traces) {
			if len(span.GetParentSpanId()) == 0 {
				origin = op.service
				break
			}
			if int64(span.GetStartTimeUnixNano()) == t.start.UnixNano() {
				origin = op.service
			}
		}

		services = append(services, origin)
	}
	return services, nil
}

// findEntries divides the services that have traces in the range into entries and inner ones.
func (j *jaegerSource) findEntries(ctx context.Context, d *download) error {
	d.begin("Finding the entry services in Jaeger", len(j.names))

	var mu sync.Mutex // guards the two maps

	isActive, isEntry := map[string]bool{}, map[string]bool{}

	err := forEach(ctx, j.names, func(ctx context.Context, name string) error {
		origins, err := j.origins(ctx, name, d.whole)
		d.advance(1)

		mu.Lock()
		defer mu.Unlock()

		for _, origin := range origins {
			isActive[name] = true
			isEntry[origin] = true

			// An origin that cannot be searched leaves this service as the entry.
			isEntry[name] = isEntry[name] || !slices.Contains(j.names, origin)
		}
		return err
	})

	for _, name := range j.names {
		switch s := j.newSearch(operation{service: name}); {
		case isEntry[name]:
			j.entries = append(j.entries, s)
		case isActive[name]:
			j.inner = append(j.inner, s)
		}
	}
	return err
}

// readInner adds the traces that bypass the entries: those of operations that no other trace has, such as jobs, and
// all of a service for which such traces are common at some time, as when a context or a root is lost.
func (j *jaegerSource) readInner(ctx context.Context, d *download) error {
	periods := d.whole.split(max(time.Minute, d.whole.duration()/maxChecks))
	d.begin("Checking the other services in Jaeger", len(j.inner)*len(periods))

	isInEntries := maps.Clone(j.isRead)

	return forEach(ctx, j.inner, func(ctx context.Context, s *jaegerService) error {
		operations, err := j.listOperations(ctx, s.name)
		unread := slices.DeleteFunc(operations, func(op operation) bool { return isInEntries[op] })

		if hasStatus(err, http.StatusNotFound) || len(unread) > maxUnreadOperations {
			return j.copyTraces(ctx, d, s, j.selected.ranges)
		}
		if err != nil {
			return err
		}

		// Reading only the periods whose check found such a trace would make a steady rate look like bursts.
		isBypassed, err := j.isBypassed(ctx, d, s.name, periods)
		if err != nil {
			return err
		}
		if isBypassed {
			return j.copyTraces(ctx, d, s, j.selected.ranges)
		}

		for _, op := range unread {
			if err := j.copyTraces(ctx, d, j.newSearch(op), []Range{d.whole}); err != nil {
				return err
			}
		}
		return nil
	})
}

// isBypassed reports whether a check of some period finds a trace of a service that does not begin in an entry.
func (j *jaegerSource) isBypassed(ctx context.Context, d *download, service string, periods []Range) (bool, error) {
	for _, period := range periods {
		origins, err := j.origins(ctx, service, period)
		if err != nil {
			return false, err
		}
		d.advance(1)

		for _, origin := range origins {
			if !slices.ContainsFunc(j.entries, func(entry *jaegerService) bool { return entry.name == origin }) {
				return true, nil
			}
		}
	}
	return false, nil
}
