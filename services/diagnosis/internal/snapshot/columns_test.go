package snapshot

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestShareColumnsSharesOnlyEqualColumns(t *testing.T) {
	series := func(values ...float64) *Series {
		return &Series{Series: evidence.Series{Times: []evidence.Time{1, 2}, Values: values}}
	}

	// The weighted sums of all values are equal.
	a, b, c := series(2, 1), series(2, 1), series(0, 2)
	ShareColumns([]*Series{a, b, c})

	require.Same(t, &a.Times[0], &c.Times[0])
	require.Same(t, &a.Values[0], &b.Values[0])
	require.Equal(t, []float64{0, 2}, c.Values)
}
