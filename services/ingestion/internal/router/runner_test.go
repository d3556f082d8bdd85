package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/wal"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// simulation models a WAL, its checkpoint and one destination.
type simulation struct {
	ledger  *ledger
	runner  *pipelineRunner
	tracker handoff.Tracker

	batches  []handoff.Batch // the WAL; positions start at 1
	at       uint64          // last position dispatched
	current  []handoff.Batch // awaiting retry
	released uint64
	skipped  bool

	outcome   error           // result of the next Push
	pending   []handoff.Batch // accepted but not acknowledged
	acked     int             // items acknowledged
	processed int             // items given to the pipelines
}

// Push implements the destination.
func (s *simulation) Push(_ context.Context, b handoff.Batch) error {
	if s.outcome == nil {
		s.pending = append(s.pending, b)
	}
	return s.outcome
}

func (s *simulation) Released() uint64 { return s.released }

func (s *simulation) Release(position uint64) error {
	s.released = max(s.released, min(position, uint64(len(s.batches))))
	return nil
}

func (s *simulation) total(position uint64) uint64 {
	if position == 0 {
		return 0
	}
	return s.batches[position-1].TotalItems
}

func (s *simulation) stats() wal.CheckpointStats {
	m := wal.CheckpointStats{Released: s.released, ReleasedTotal: s.total(s.released)}
	m.Weight = s.total(uint64(len(s.batches))) - m.ReleasedTotal
	return m
}

func (s *simulation) append(t *rapid.T) {
	bodies := rapid.SliceOfN(rapid.SampledFrom([]string{"x", "y", "z", "card 4111"}), 1, 5).Draw(t, "records")
	position := uint64(len(s.batches) + 1)
	s.batches = append(s.batches, handoff.Batch{
		Position: position, TotalItems: s.total(position-1) + uint64(len(bodies)), Items: len(bodies), Payload: ingesttest.LogRequest(t, bodies...),
		ReceiveTime: time.Unix(int64(position), 0), Done: func() { s.tracker.Done(position) },
	})
}

// push retries the current batches or dispatches the next group.
func (s *simulation) push(t *rapid.T) {
	n := rapid.IntRange(1, 3).Draw(t, "requests")
	needsRequest := func() bool {
		if len(s.current) == 0 {
			return true
		}

		last := s.current[len(s.current)-1]
		return n > len(s.current) && s.runner.position != last.Position
	}

	for needsRequest() {
		if s.at == uint64(len(s.batches)) {
			break
		}

		b := s.batches[s.at]
		s.at++
		s.tracker.Begin(b.Position)
		if rapid.IntRange(0, 9).Draw(t, "damaged") == 0 { // the dispatcher skips corrupt records
			b.Done()
			continue
		}
		s.ledger.begin(b)
		s.current = append(s.current, b)
		s.processed += b.Items
	}
	if len(s.current) == 0 {
		return
	}

	err := s.runner.push(context.Background(), s.current, s)
	if handoff.IsPermanent(err) {
		for _, b := range s.current {
			s.ledger.reject(b.Position)
			b.Done()
		}
	}
	if err == nil || handoff.IsPermanent(err) {
		s.current = nil
	}
}

func (s *simulation) finish(i int) {
	b := s.pending[i]
	s.pending = slices.Delete(s.pending, i, i+1)
	s.acked += b.Items
	b.Done()
}

// skip mimics Route.trimBacklog.
func (s *simulation) skip(t *rapid.T, position uint64) {
	_, err := s.ledger.skip(position)
	require.NoError(t, err)
	if position > s.at {
		s.at = position
	}

	s.skipped = true
}

const simulationPipelines = `
pipelines:
  - name: a
    signal: logs
    match: ['log.body != "z" or %[1]v']
    limits: {max_steps: %[2]d}
    stages:
      - filter: {drop: ['log.body == "x" and %[3]v']}
      - aggregate: {when: '%[4]v'}
      - route: {when: ['log.body == "y"'], to: [service, mirror, 'pipeline:b']}
      - mask: {patterns: ['\d+']}
      - route: {when: '%[5]v', to: [mirror]}
  - {name: b, signal: logs, match: 'false', stages: [{route: {to: [%[6]s]}}]}
`

func TestLedgerConservesItems(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		drawBool := func() bool { return rapid.Bool().Draw(t, "yes") }
		text := func() string {
			return fmt.Sprintf(simulationPipelines, drawBool(), rapid.SampledFrom([]int{10, 50, 1e6}).Draw(t, "steps"), drawBool(), drawBool(), drawBool(),
				rapid.SampledFrom([]string{"service", "mirror", "service, mirror"}).Draw(t, "to"))
		}
		j := &simulation{}
		var sets []*pipeline.Set // all versions
		change := func(p *versionHistory, to string) {
			set, err := pipeline.Load([]byte(text()), []string{"mirror"}, nil)
			require.NoError(t, err)

			sets = append(sets, set)
			p.add(&pipelineVersion{sets: map[string]*pipeline.Set{to: set}}, j.released)
		}
		j.ledger = newLedger(j, j.stats)
		to := rapid.SampledFrom([]string{"service", "mirror"}).Draw(t, "destination")
		j.runner = &pipelineRunner{
			signal: otlp.SignalLogs, history: &versionHistory{}, destination: to,
			bounds: otlp.Limits{Items: rapid.IntRange(0, 3).Draw(t, "max items")}, ledger: j.ledger, now: func() time.Time { return time.Time{} },
		}
		change(j.runner.history, to)

		final := false
		snapshot := func() *ingestionv1.Destination {
			d := &ingestionv1.Destination{}
			j.ledger.fillStatus(d, 0)
			return d
		}
		t.Repeat(map[string]func(*rapid.T){
			"append": j.append,
			"push": func(t *rapid.T) {
				j.outcome = rapid.SampledFrom([]error{nil, nil, nil, errors.New("busy"), handoff.Permanent(errors.New("bad"))}).Draw(t, "outcome")
				final = final || handoff.IsPermanent(j.outcome)
				j.push(t)
			},
			"finish": func(t *rapid.T) {
				if len(j.pending) > 0 {
					j.finish(rapid.IntRange(0, len(j.pending)-1).Draw(t, "which"))
				}
			},
			"change": func(t *rapid.T) {
				if rapid.IntRange(0, 4).Draw(t, "change") == 0 {
					change(j.runner.history, to)
				}
			},
			"release": func(t *rapid.T) { require.NoError(t, j.ledger.Release(j.tracker.Position())) },
			"skip": func(t *rapid.T) {
				if position := rapid.Uint64Range(j.released, j.at).Draw(t, "position"); rapid.IntRange(0, 9).Draw(t, "skip") == 0 {
					j.skip(t, position)
				}
			},
			"": func(t *rapid.T) { ingesttest.RequireConserved(t, snapshot(), j.total(uint64(len(j.batches)))) },
		})

		for j.outcome = nil; len(j.current) > 0 || j.at < uint64(len(j.batches)); {
			j.push(t)
		}

		for len(j.pending) > 0 {
			j.finish(0)
		}
		require.NoError(t, j.ledger.Release(j.tracker.Position()))

		d := snapshot()
		ingesttest.RequireConserved(t, d, j.total(uint64(len(j.batches))))
		require.Zero(t, d.GetBacklogItems())

		received := uint64(0)
		for _, set := range sets {
			_, edges := set.Graph()
			for _, e := range edges {
				if e.GetFrom() == "received/logs" {
					received += e.GetItems()
				}
			}
		}
		require.EqualValues(t, j.processed, received, "each item is processed once despite retries and reloads")
		if !j.skipped && !final {
			require.EqualValues(t, j.acked, d.GetDelivered())
		}
	})
}

func TestDeliveredCountNeverDecreases(t *testing.T) {
	j := &simulation{}
	a := newLedger(j, j.stats)
	for i := range uint64(2) {
		j.batches = append(j.batches, handoff.Batch{Position: i + 1, TotalItems: 10 * (i + 1), Items: 10})
		a.begin(j.batches[i])
		a.record(i+1, pipeline.ItemCounts{Routed: 10})
	}

	snapshot := func(rejected uint64) [3]uint64 {
		d := &ingestionv1.Destination{}
		a.fillStatus(d, rejected)
		ingesttest.RequireConserved(t, d, 20)
		return [3]uint64{d.GetDelivered(), d.GetDropped(), d.GetBacklogItems()}
	}
	require.NoError(t, a.Release(1))
	require.Equal(t, [3]uint64{7, 3, 10}, snapshot(3))
	require.Equal(t, [3]uint64{7, 3, 10}, snapshot(5), "the extra rejections belong to pending batches")
	require.NoError(t, a.Release(2))
	require.Equal(t, [3]uint64{15, 5, 0}, snapshot(5))
}

func TestRecordsOlderThanDestinationAreSkipped(t *testing.T) {
	history := &versionHistory{}
	history.add(&pipelineVersion{}, 0)

	l := newLedger(nil, func() wal.CheckpointStats { return wal.CheckpointStats{} })
	p := &pipelineRunner{signal: otlp.SignalLogs, history: history, destination: "mirror", ledger: l, now: time.Now}
	done := 0
	var all []handoff.Batch
	for i := range 2 {
		b := handoff.Batch{Position: uint64(i + 1), Items: 1, TotalItems: uint64(i + 1), Payload: ingesttest.LogRequest(t, "early"), Done: func() { done++ }}
		l.begin(b)
		all = append(all, b)
	}
	require.NoError(t, p.push(t.Context(), all, nil), "nothing is pushed")
	require.Equal(t, 2, done)

	for _, b := range all {
		require.Equal(t, pipeline.ItemCounts{RoutedElsewhere: 1}, l.find(b.Position).counts)
	}
}
