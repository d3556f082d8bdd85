package session

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/harness/testbed"
)

// runner is the state of a running session.
type runner struct {
	session *Session
	tb      *testbed.Testbed
	group   *errgroup.Group // owns the traffic, the steps and delayed shutdowns
	start   time.Time
	factor  atomic.Pointer[float64] // multiplies the request rate unless nil

	processMu sync.Mutex // serializes process starts and guards tb.Stores
}

func (s *Session) run(ctx context.Context, cfg testbed.Config) (_ *Truth, err error) {
	tb, err := testbed.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, tb.Close()) }()

	group, ctx := errgroup.WithContext(ctx)
	r := &runner{session: s, tb: tb, group: group, start: time.Now()}

	for service := range tb.Services {
		if err := configure(r.replicas(&Step{Service: service}), s.Settings[service]); err != nil {
			return nil, err
		}
	}

	events := make([]Event, len(s.Steps))
	for i, step := range s.Steps {
		group.Go(func() (err error) {
			if events[i], err = r.runStep(ctx, &step); err != nil {
				return fmt.Errorf("step %s: %w", step.Name, err)
			}
			return nil
		})
	}
	group.Go(func() error {
		trafficCtx, cancel := context.WithTimeout(ctx, s.Duration.duration())
		defer cancel()
		tb.Traffic(trafficCtx, r.rate)
		return ctx.Err()
	})
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return newTruth(r.start, time.Now(), events), nil
}

func newTruth(start, end time.Time, events []Event) *Truth {
	truth := &Truth{Start: start, End: end, Faults: []Event{}, Changes: []Event{}}
	slices.SortFunc(events, func(a, b Event) int { return a.Start.Compare(b.Start) })

	for _, e := range events {
		if e.Kind == "" {
			truth.Changes = append(truth.Changes, e)
		} else {
			truth.Faults = append(truth.Faults, e)
		}
	}
	return truth
}

func (r *runner) rate() float64 {
	rate := r.session.Rate + r.session.Growth*time.Since(r.start).Seconds()/float64(r.session.Duration)
	if factor := r.factor.Load(); factor != nil {
		rate *= *factor
	}
	return rate
}

func (r *runner) runStep(ctx context.Context, s *Step) (Event, error) {
	if err := r.sleepUntil(ctx, s.At); err != nil {
		return Event{}, err
	}
	slog.Info("Starting step", "name", s.Name)
	event := r.newEvent(s)
	revert, err := actions()[s.Action].apply(r, ctx, s)
	if err == nil && s.For > 0 {
		err = errors.Join(r.sleepUntil(ctx, s.At+s.For), revert())
	}

	event.End = time.Now()
	return event, err
}

func (r *runner) sleepUntil(ctx context.Context, offset Seconds) error {
	return program.Sleep(ctx, time.Until(r.start.Add(offset.duration())))
}

func (r *runner) newEvent(s *Step) Event {
	e := Event{Name: s.Name, Service: r.entity(s.Service), Kind: s.Kind, Version: s.Version, Also: []string{}}
	for _, cause := range s.Also {
		service, kind, _ := strings.Cut(cause, "/")
		e.Also = append(e.Also, r.entity(service)+"/"+kind)
	}
	if s.One && s.Action != "deploy" { // a deployment replaces the instance
		e.Instance = r.replicas(s)[0].Instance
	}

	e.Start = time.Now()
	return e
}

// entity returns Triflow's name for a service or store.
func (r *runner) entity(name string) string {
	if address := r.store(name).Address; address != "" {
		return name + "@" + address
	}
	return name
}

func (r *runner) store(name string) testbed.Store {
	r.processMu.Lock()
	defer r.processMu.Unlock()
	return r.tb.Stores[name]
}
