package templates

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScore(t *testing.T) {
	// One group is exact, one differs only before normalization, and one is split in two.
	got := score(
		[]string{"a <*>", "a <*>", "b <*>", "c x", "c y"},
		[]string{"a <*>", "a <*>", "b id_<*>:<*>", "c <*>", "c <*>"},
	)
	require.InDeltaSlice(t, []float64{3. / 5, 4. / 7, 2. / 5, 2. / 7, 3. / 5, 4. / 7}, got[:], 1e-12)
}
