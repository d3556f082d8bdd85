package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/instrumentation"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Activity describes the services that sent telemetry in a range.
type Activity struct {
	// Services is ordered by ID.
	Services []instrumentation.Service
	// Start and End enclose the part of the range in which those with traces were active. Without any, Start
	// is after End.
	Start, End time.Time
}

// Activity returns the services that match a filter for entity.MatchService. Their signals and their
// history include the hour before the range, because logs can be rare.
func (rd *Reader) Activity(ctx context.Context, filter string, r Range) (Activity, error) {
	in, _ := r.resolve(rd.Now().UnixMilli())

	found, err := rd.readTimes(ctx, interval{in.start - idleListing, in.end}, entity.ItemsSeries)
	if err != nil {
		return Activity{}, err
	}

	requests, err := rd.requests(ctx, filter, r)
	if err != nil {
		return Activity{}, err
	}

	var services []instrumentation.Service
	traced := interval{start: in.end, end: in.start}

	for e, id := range newInventory(found).owners {
		isActiveService := e.kind == assemblyv1.EntityKind_ENTITY_KIND_SERVICE && e.last > in.start
		if !isActiveService || !entity.MatchService(filter, id) {
			continue
		}

		// Logs without any service name do not come from an SDK.
		if entity.ServiceName(id) == entity.UnknownService && !e.signals[string(entity.Traces)] {
			continue
		}

		first := e.first - step // the start of the first window
		start := max(first, in.start)

		services = append(services, instrumentation.Service{
			ID:         id,
			HasTraces:  e.signals[string(entity.Traces)],
			HasMetrics: e.signals[string(entity.Metrics)],
			HasLogs:    e.signals[string(entity.Logs)],
			Requests:   requests[id],
			Observed:   time.Duration(e.last-start) * time.Millisecond,
			History:    time.Duration(e.last-first) * time.Millisecond,
		})

		if e.signals[string(entity.Traces)] {
			traced = interval{start: min(traced.start, start), end: max(traced.end, e.last)}
		}
	}

	slices.SortFunc(services, func(a, b instrumentation.Service) int { return cmp.Compare(a.ID, b.ID) })
	return Activity{Services: services, Start: time.UnixMilli(traced.start), End: time.UnixMilli(traced.end)}, nil
}

// requests returns the number of requests of each service that matches a filter, by ID.
func (rd *Reader) requests(ctx context.Context, filter string, r Range) (map[string]int, error) {
	q, err := rd.discover(ctx, r)
	if err != nil {
		return nil, err
	}

	q.scope = scopeRequests

	if filter != "" {
		q.senders = map[string]bool{}

		for id := range q.graph.nodes {
			if entity.MatchService(filter, id) {
				q.senders[id] = true
			}
		}
	}

	if err := q.addStatistics(ctx); err != nil {
		return nil, err
	}

	requests := map[string]int{}
	for id, n := range q.graph.nodes {
		requests[id] = int(round(n.totals.Count))
	}
	return requests, nil
}
