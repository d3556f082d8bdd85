package snapshot

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestRouteHasTheChargesOfItsGraphQLOperations(t *testing.T) {
	times := []evidence.Time{5000}
	entries := []evidence.Entry{
		{Operation: "POST /", Times: times},
		{Operation: "POST / [query Cart]", Times: times, Charges: []evidence.Charge{{Owner: "db", Calls: []float64{3}}}},
		{Operation: "POST /pay", Times: times, Charges: []evidence.Charge{{Owner: "bank", Calls: []float64{1}}}},
	}

	shareCharges(entries)

	require.Len(t, entries[0].Charges, 1)
	require.Equal(t, "db", entries[0].Charges[0].Owner)
	require.Equal(t, []float64{0}, entries[0].Charges[0].Calls)
}
