package query

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/trace/skew"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/spanmetrics"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// MaxFaults is the capacity of each replica's control-flow fault registry.
const MaxFaults = 1000

// Local reads the data of this replica only. It is safe for concurrent use.
type Local struct {
	Live          *livetraces.Buffer
	Store         tracestore.Store
	SpanMetrics   *spanmetrics.Recorder
	FaultRegistry *control.Board
	Clocks        *skew.Book
	Ledger        func() *assemblyv1.GetLedgerResponse
	Quality       func() *assemblyv1.ListQualityResponse
	Now           func() time.Time
}

// Trace reads a live or stored trace. Once a trace is stored, its late spans are visible only after
// they are flushed too. It returns tracestore.ErrNotFound for an unknown trace.
func (s *Local) Trace(t id.Trace) (*Trace, error) {
	undecided := s.Live.Snapshots(t)[0] // read first, so that a concurrent flush cannot hide the trace
	row, spans, err := s.Store.Trace(t)
	if errors.Is(err, tracestore.ErrNotFound) && len(undecided.Spans) > 0 {
		return newLiveTrace(t, undecided.Spans, undecided.State)
	}
	if err != nil {
		return nil, err
	}
	if len(spans) == 0 {
		return nil, fmt.Errorf("read trace %s: stored spans are corrupt", t)
	}
	r := &Trace{Summary: row, Spans: spans}
	r.View, err = model.ParseView(spans)
	return r, err
}

func newLiveTrace(t id.Trace, spans []model.Spans, state control.State) (*Trace, error) {
	spans, pic, err := model.Deduplicate(spans)
	if err != nil {
		return nil, err
	}
	return &Trace{Summary: model.Summarize(t, pic, assemblyv1.TracePhase_TRACE_PHASE_OPEN, nil), Spans: spans, View: pic, State: state}, nil
}

// liveCopyBatch is the number of live traces that a search copies at once.
const liveCopyBatch = 20

// StoredTrace reads a trace from the store, ignoring live spans.
func (s *Local) StoredTrace(t id.Trace) (*Trace, error) {
	row, spans, err := s.Store.Trace(t)
	if err != nil {
		return nil, err
	}
	pic, err := model.ParseView(spans)
	if err != nil {
		return nil, err
	}
	return &Trace{Summary: row, Spans: spans, View: pic}, nil
}

// Faults returns all control-flow faults of this replica.
func (s *Local) Faults() ([]*assemblyv1.ControlFault, error) {
	all, _, err := s.FaultRegistry.List(control.Query{Limit: MaxFaults})
	return all, err
}

// StartTimes calls visit with the index and start of each trace that is stored locally.
func (s *Local) StartTimes(traces []id.Trace, tell func(i int, start int64)) error {
	for i, t := range traces {
		row, err := s.Store.Summary(t)
		if errors.Is(err, tracestore.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		tell(i, row.Start().UnixNano())
	}
	return nil
}

// liveSummaries summarizes up to limit live traces in order. It skips those that are partly stored,
// because the store search finds them.
func (s *Local) liveSummaries(found []blockstore.Position, limit int) (rows []*model.TraceSummary, err error) {
	for some := range slices.Chunk(found, liveCopyBatch) {
		if len(rows) >= limit {
			break
		}
		var fresh []id.Trace
		var places []blockstore.Position
		for _, at := range some {
			if _, err := s.Store.Summary(at.ID); errors.Is(err, tracestore.ErrNotFound) {
				fresh, places = append(fresh, at.ID), append(places, at)
			} else if err != nil {
				return nil, err
			}
		}
		for i, u := range s.Live.Snapshots(fresh...) {
			if len(u.Spans) == 0 {
				continue // flushed concurrently
			}
			r, err := newLiveTrace(fresh[i], u.Spans, u.State)
			if err != nil {
				return nil, err
			}
			r.Summary.SetClocks(s.Clocks, nil, r.View, s.Now())
			r.Summary.FoundAt = places[i]
			rows = append(rows, r.Summary)
		}
	}
	return rows[:min(len(rows), limit)], nil
}
