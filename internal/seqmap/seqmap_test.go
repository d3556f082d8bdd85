package seqmap_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/seqmap"
)

func TestMapMatchesLinearSearch(t *testing.T) {
	tests := []struct {
		name               string
		ids, stepsToDelete uint64
	}{
		{name: "a small map is often empty", ids: 12, stepsToDelete: 10},
		{name: "a large map grows between deletions", ids: 600, stepsToDelete: 400},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var m seqmap.Map[uint64]
			var want []*uint64
			random := rand.New(rand.NewPCG(1, 2))

			for range 4000 {
				id := random.Uint64N(test.ids)
				if i := slices.IndexFunc(want, func(v *uint64) bool { return *v == id }); i >= 0 {
					require.Same(t, want[i], m.Get(id))
				} else {
					require.Nil(t, m.Get(id))
					m.Add(id, &id)
					want = append(want, &id)
				}

				if remainder := random.Uint64N(3 * test.stepsToDelete); remainder < 3 {
					del := func(v *uint64) bool { return *v%3 == remainder }
					m.DeleteFunc(del)
					want = slices.DeleteFunc(want, del)
				}

				require.Len(t, want, m.Len())
				require.True(t, slices.Equal(want, slices.Collect(m.Values)))
			}
		})
	}
}
