package assembly

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/test/bench/internal/harness"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
)

const (
	// storedRange is the time range of the stored traces. It must fit in the one-hour metrics
	// window.
	storedRange = 50 * time.Minute
	storedUsers = 100_000
	// Each query runs queryCalls times or for queryBudget, whichever ends first.
	queryCalls, queryBudget = 100, 10 * time.Second
)

// storeBenchmark fills the trace store through assembly and measures queries.
type storeBenchmark struct {
	spans uint64 // the target, replaced by the number stored

	fillTime time.Duration
	cpu      time.Duration // assembly's CPU time for the fill
	disk     int64         // bytes
	rss      int64         // bytes, after the queries
	queries  []*query
	huge     hugeTrace
}

// query is a type of query and its measured latencies.
type query struct {
	title string
	call  func(ctx context.Context) (rows int, err error)

	rows      int // total over all responses
	latencies []time.Duration
}

// measure requires policies that keep every trace.
func (s *storeBenchmark) measure(ctx context.Context, binary, dir string, c *harness.Cluster) (err error) {
	a, err := startAssembly(ctx, binary, dir, c, 3)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, a.close()) }()

	begin := time.Now().Add(-storedRange)
	if err := s.fill(ctx, a, begin); err != nil {
		return err
	}

	s.queries = s.newQueries(a, begin)
	for _, r := range s.queries {
		if err := r.measure(ctx); err != nil {
			return fmt.Errorf("%s: %w", r.title, err)
		}
	}
	if s.rss, err = a.RSS(); err != nil {
		return err
	}
	if s.disk, err = harness.DirSize(a.data); err != nil {
		return err
	}
	return s.huge.measure(ctx, a)
}

func (s *storeBenchmark) fill(ctx context.Context, a *process, begin time.Time) error {
	a.request.UserCount = storedUsers
	start := time.Now()

	for want := s.spans; a.spans < want; {
		if err := a.push(ctx, begin.Add(time.Duration(float64(storedRange)*float64(a.spans)/float64(want)))); err != nil {
			return err
		}
	}

	l, err := a.drain(ctx)
	if err != nil {
		return err
	}

	s.fillTime = time.Since(start)
	if l.GetKept() != a.spans {
		return fmt.Errorf("%d of %d spans are stored", l.GetKept(), a.spans)
	}

	s.spans = a.spans
	s.cpu, err = a.CPU()
	return err
}

// newQueries returns typical queries, which choose random parameters on each call.
func (s *storeBenchmark) newQueries(a *process, begin time.Time) []*query {
	rng, rounds := rand.New(rand.NewPCG(1, 1)), a.request.Round
	step := func() loadgen.Step { return loadgen.Steps()[rng.IntN(5)] } // later steps share another service's resource
	user := func(from uint64) []string {
		return []string{"user.id=" + loadgen.UserName(from+rng.Uint64N(storedUsers))}
	}
	search := func(title string, draw func() *assemblyv1.SearchTracesRequest) *query {
		return &query{title: title, call: func(ctx context.Context) (int, error) {
			out, err := a.traces.SearchTraces(ctx, draw())
			return len(out.GetTraces()), err
		}}
	}
	count := func(title string, unit assemblyv1.AggregateUnit, by ...string) *query {
		return &query{title: title, call: func(ctx context.Context) (int, error) {
			out, err := a.store.AggregateTraces(ctx, &assemblyv1.AggregateTracesRequest{Unit: unit, GroupBy: by})
			return len(out.GetGroups()), err
		}}
	}
	return []*query{
		{title: "get trace by ID", call: func(ctx context.Context) (int, error) {
			trace := loadgen.TraceAt(a.request.Base(1+rng.Uint64N(rounds)), rng.IntN(a.request.Shape.Spans/loadgen.SpansPerTrace))
			out, err := a.traces.GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: hex.EncodeToString(trace[:])})
			return int(out.GetSummary().GetSpanCount()) / loadgen.SpansPerTrace, err
		}},
		search("search newest", func() *assemblyv1.SearchTracesRequest { return &assemblyv1.SearchTracesRequest{} }),
		search("search errors by service and operation, 5 min range", func() *assemblyv1.SearchTracesRequest {
			spec, from := step(), begin.Add(rand.N(storedRange-5*time.Minute))
			return &assemblyv1.SearchTracesRequest{
				Service: spec.Service, Operation: spec.Name, Status: assemblyv1.StatusFilter_STATUS_FILTER_ERROR,
				StartTime: timestamppb.New(from), EndTime: timestamppb.New(from.Add(5 * time.Minute)),
			}
		}),
		search("search slow traces by service", func() *assemblyv1.SearchTracesRequest {
			return &assemblyv1.SearchTracesRequest{Service: step().Service, MinDuration: durationpb.New(slowTrace)}
		}),
		search("search by user, few matches", func() *assemblyv1.SearchTracesRequest { return &assemblyv1.SearchTracesRequest{Attribute: user(0)} }),
		search("search by user, no match", func() *assemblyv1.SearchTracesRequest {
			return &assemblyv1.SearchTracesRequest{Attribute: user(storedUsers)}
		}),
		count("count all spans by service, operation and status", assemblyv1.AggregateUnit_AGGREGATE_UNIT_SPANS, "service", "operation", "status"),
		count("count all spans by minute", assemblyv1.AggregateUnit_AGGREGATE_UNIT_SPANS, "time"),
		count("count all traces by service", assemblyv1.AggregateUnit_AGGREGATE_UNIT_TRACES, "service"),
	}
}

func (q *query) measure(ctx context.Context) error {
	end := time.Now().Add(queryBudget)
	for len(q.latencies) < queryCalls {
		if len(q.latencies) > 0 && !time.Now().Before(end) {
			break
		}

		ctx, cancel := context.WithTimeout(ctx, harness.ReadyTimeout)
		start := time.Now()
		rows, err := q.call(ctx)
		q.latencies = append(q.latencies, time.Since(start))
		cancel()
		if err != nil {
			return err
		}

		q.rows += rows
	}
	return nil
}
