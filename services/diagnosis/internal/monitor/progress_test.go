package monitor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

func windowEnd(n int) evidence.Time { return evidence.Time(1_700_000_000_000 + 5000*n) }

// ledgerUntil returns the windows up to last of one entry, whose requests fail in the windows from first to end.
func ledgerUntil(last, first, end int) *evidence.Snapshot {
	c := evidence.Charge{Owner: "cart", OwnerKind: evidence.Service, Part: evidence.PartSelf}
	for _, column := range c.Columns() {
		*column = make([]float64, last)
	}

	e := evidence.Entry{Entity: "cart", Charges: []evidence.Charge{c}}

	for i := range last {
		if i >= first && i < end {
			c.Failed[i] = 50
		}

		c.Calls[i] = 100 - c.Failed[i]
		c.Seconds[i] = 0.01 * c.Calls[i]
		e.Times = append(e.Times, windowEnd(i+1))
		e.Requests = append(e.Requests, 100)
		e.Timed = append(e.Timed, c.Calls[i])
	}

	r := evidence.Range{Start: windowEnd(0), End: windowEnd(last)}

	return &evidence.Snapshot{Range: r, Complete: r.End, Entries: []evidence.Entry{e}}
}

// after returns the part of a result of ledgerUntil that follows a time.
func after(ledger *evidence.Snapshot, at evidence.Time) *evidence.Snapshot {
	e := &ledger.Entries[0]
	from := int(at.Sub(windowEnd(0)) / (5 * time.Second))

	e.Times = e.Times[from:]
	e.Requests = e.Requests[from:]
	e.Timed = e.Timed[from:]

	for _, column := range e.Charges[0].Columns() {
		*column = (*column)[from:]
	}

	ledger.Range.Start = at
	return ledger
}

func TestWatchResumesItsProgressUnlessTheLedgerIsRevised(t *testing.T) {
	var p watchProgress

	look := func(whole, read *evidence.Snapshot) []*detect.Alert {
		got, err := p.detect(read, 0, 7, nil)
		require.NoError(t, err)

		want := detect.NewState()
		want.Advance(whole, whole.Range.End, nil)
		require.Equal(t, want.OpenAlerts(), got.OpenAlerts())
		require.Equal(t, want.Windows, got.Windows)
		require.LessOrEqual(t, whole.Range.End.Sub(p.position(0).Time), 2*watchLag)

		return got.Alerts
	}

	require.Empty(t, look(ledgerUntil(30, 0, 0), ledgerUntil(30, 0, 0)))

	for last := 31; last <= 50; last++ {
		require.Empty(t, look(ledgerUntil(last, 0, 0), after(ledgerUntil(last, 0, 0), p.seen.Time)))
	}

	// Late spans show failures in windows that the progress has seen, so the whole ledger is read.
	require.NotEmpty(t, look(ledgerUntil(50, 32, 42), ledgerUntil(50, 32, 42)))

	for last := 51; last <= 70; last++ {
		look(ledgerUntil(last, 32, 42), after(ledgerUntil(last, 32, 42), p.seen.Time))
	}

	require.EqualValues(t, 7, p.position(0).Revision)
	require.Zero(t, p.position(windowEnd(10)), "a new checkpoint replaces the progress")
}
