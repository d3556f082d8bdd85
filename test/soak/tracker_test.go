package soak

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTrackerDetectsViolations(t *testing.T) {
	for name, c := range map[string]struct {
		deliver func(*tracker)
		wantErr string
	}{
		"all delivered": {func(tr *tracker) { tr.received(1, []byte("a"), []uint64{1, 2, 3}) }, ""},
		"redelivered batch": {func(tr *tracker) {
			tr.received(1, []byte("a"), []uint64{1, 2, 3})
			tr.received(1, []byte("a"), []uint64{1, 2, 3})
		}, ""},
		"lost item": {func(tr *tracker) { tr.received(1, []byte("a"), []uint64{1, 3}) }, "1 of 3 acknowledged items lost, 0 duplicated, 0 positions"},
		"duplicated item": {func(tr *tracker) {
			tr.received(1, []byte("a"), []uint64{1, 2, 3})
			tr.received(2, []byte("b"), []uint64{3})
		}, "0 of 3 acknowledged items lost, 1 duplicated, 0 positions"},
		"changed payload": {func(tr *tracker) {
			tr.received(1, []byte("a"), []uint64{1, 2, 3})
			tr.received(1, []byte("b"), []uint64{4})
		}, "0 of 3 acknowledged items lost, 0 duplicated, 1 positions"},
	} {
		t.Run(name, func(t *testing.T) {
			tr := newTracker()
			tr.acknowledged(tr.allocate(3), 3)
			require.EqualValues(t, 4, tr.allocate(1), "sequence numbers must not be reused")
			c.deliver(tr)
			if err := tr.check(); c.wantErr == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.wantErr)
			}
		})
	}
}
