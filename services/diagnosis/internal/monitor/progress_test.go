package monitor

import (
	"testing"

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

func TestWatchResumesItsProgressUnlessTheLedgerIsRevised(t *testing.T) {
	var p watchProgress

	look := func(ledger *evidence.Snapshot) []*detect.Alert {
		got, err := p.detect(ledger, 0, nil)
		require.NoError(t, err)

		want := detect.NewState()
		want.Advance(ledger, ledger.Range.End, nil)
		require.Equal(t, want.OpenAlerts(), got.OpenAlerts())
		require.Equal(t, want.Windows, got.Windows)
		require.LessOrEqual(t, ledger.Range.End.Sub(p.folded.End), 2*watchLag)

		return got.Alerts
	}

	for last := 30; last <= 50; last++ {
		require.Empty(t, look(ledgerUntil(last, 0, 0)))
	}

	// Late spans show failures in windows that the progress has seen.
	require.NotEmpty(t, look(ledgerUntil(50, 32, 42)))

	for last := 51; last <= 70; last++ {
		look(ledgerUntil(last, 32, 42))
	}
}
