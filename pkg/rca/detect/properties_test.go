package detect_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/harm"
)

const ledgerLength = 15 * minute

func drawTime(t *rapid.T, from, to time.Duration) time.Duration {
	windows := rapid.Int64Range(int64(from/baseline.Resolution), int64(to/baseline.Resolution)).Draw(t, "windows")
	return time.Duration(windows) * baseline.Resolution
}

// drawLedger returns routes with any faults, which end by a time.
func drawLedger(t *rapid.T, faultsUntil time.Duration) ledger {
	l := ledger{seed: rapid.Uint64().Draw(t, "seed"), deploys: []time.Duration{drawTime(t, 0, ledgerLength)}}

	for i := range rapid.IntRange(1, 3).Draw(t, "routes") {
		r := route{name: fmt.Sprint("GET /", i), perSecond: rapid.SampledFrom([]float64{0.05, 0.5, 2}).Draw(t, "perSecond")}

		for range rapid.IntRange(0, 3).Draw(t, "faults") {
			f := fault{
				from:    drawTime(t, 2*minute, faultsUntil),
				failing: rapid.SampledFrom([]float64{0, 0.1, 1}).Draw(t, "failing"),
				slower:  rapid.SampledFrom([]float64{1, 2, 10}).Draw(t, "slower"),
			}

			f.to = drawTime(t, f.from, faultsUntil)
			r.faults = append(r.faults, f)
		}

		l.routes = append(l.routes, r)
	}
	return l
}

func TestEventsOfAPrefixAreAPrefixOfTheEvents(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l, cut := drawLedger(t, ledgerLength), drawTime(t, 0, ledgerLength)

		all := detect.NewState().Advance(l.snapshot(ledgerLength), monday.Add(ledgerLength), nil)
		prefix := detect.NewState().Advance(l.snapshot(cut), monday.Add(cut), nil)

		want := slices.DeleteFunc(all, func(e detect.Event) bool { return e.Time > monday.Add(cut) })
		require.Equal(t, fmt.Sprint(want), fmt.Sprint(prefix))
	})
}

func TestCheckpointChangesNoEvent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l, cut := drawLedger(t, ledgerLength), drawTime(t, 0, ledgerLength)

		s := detect.NewState()
		l.fold(s, 0, cut)

		checkpoint, err := s.Encode()
		require.NoError(t, err)

		restored, err := detect.Decode(checkpoint)
		require.NoError(t, err)

		// The restored state ignores the windows that it has seen.
		require.Equal(t, l.fold(s, cut, ledgerLength), l.fold(restored, 0, ledgerLength))
		require.Equal(t, s.Tests, restored.Tests)
	})
}

// A sequential test errs with a small probability, so the following properties are checked on fixed examples.
const examples = 100

func TestNothingResolvesWhileItsHarmContinues(t *testing.T) {
	ledgers := rapid.Custom(func(t *rapid.T) ledger {
		f := fault{from: drawTime(t, 3*minute, 6*minute), to: ledgerLength}
		if rapid.Bool().Draw(t, "fails") {
			f.failing = rapid.Float64Range(0.2, 1).Draw(t, "failing")
		} else {
			f.slower = rapid.Float64Range(5, 50).Draw(t, "slower")
		}

		l := drawLedger(t, ledgerLength)
		l.routes = append(l.routes, route{name: "GET /harmed", perSecond: 1, faults: []fault{f}})
		return l
	})

	for example := range examples {
		l := ledgers.Example(example)
		harmed := l.routes[len(l.routes)-1]
		f := harmed.faults[0]

		isOfFault := func(a *detect.Alert) bool {
			isSameKind := (a.Kind == harm.Slow) == (f.slower > 0)
			return isSameKind && a.Status != detect.Resolved && a.Range.End > monday.Add(f.from) && a.Covers(operation(harmed.name))
		}

		s := detect.NewState()
		l.fold(s, 0, f.from)

		var wasOpen bool
		for end := f.from; end < ledgerLength; end += baseline.Resolution {
			l.fold(s, end, end+baseline.Resolution)

			isOpen := slices.ContainsFunc(s.Alerts, isOfFault)
			require.True(t, isOpen || !wasOpen, "resolved at %v: %+v", end, l)

			wasOpen = isOpen
		}

		require.True(t, wasOpen, "%+v", l)
	}
}

func TestNothingReopensOrPagesWithoutNewHarm(t *testing.T) {
	const faultsUntil = 8 * minute

	ledgers := rapid.Custom(func(t *rapid.T) ledger { return drawLedger(t, faultsUntil) })

	for example := range examples {
		l := ledgers.Example(example)
		wasOpen := map[int64]bool{}

		for _, p := range l.periods(ledgerLength) {
			require.LessOrEqual(t, p.paged, faultsUntil, "%v of %+v", p, l)
			require.False(t, wasOpen[p.ID] && p.opened > faultsUntil, "%v of %+v", p, l)

			wasOpen[p.ID] = true
		}
	}
}
