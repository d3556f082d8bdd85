package ingestion

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

func TestARequestGoesByOneEditionWhoeverAsksAndWhenever(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := &plan{}
		p.change(&edition{}, 0)
		went := map[uint64]*edition{}
		followers := make([]uint64, 3) // the position that each asked for last
		changes, reached := 0, uint64(0)
		t.Repeat(map[string]func(*rapid.T){
			"ask": func(t *rapid.T) {
				who := rapid.IntRange(0, len(followers)-1).Draw(t, "who")
				followers[who] = max(1, followers[who]+rapid.Uint64Range(0, 3).Draw(t, "step"))
				got := p.at(followers[who])
				if before := went[followers[who]]; before != nil {
					require.Same(t, before, got)
				}
				if followers[who] > reached {
					require.Same(t, p.newest(), got, "what nobody has begun with goes by the newest")
				}
				went[followers[who]], reached = got, max(reached, followers[who])
			},
			"change": func(t *rapid.T) {
				if changes++; changes < mostEditions {
					past := min(followers[0], followers[1], followers[2])
					p.change(&edition{}, max(past, 1)-1) // what they have asked for last they may ask for again
				}
			},
		})
	})
}

func TestEditionsThatNobodyNeedsAreLetGoAndTheirNumberIsBounded(t *testing.T) {
	p := &plan{}
	for i := range uint64(100) {
		p.change(&edition{}, 0)
		p.at(i + 1)
	}
	require.Len(t, p.all, mostEditions)
	require.Same(t, p.all[0], p.at(1), "who is too far behind goes by the oldest that is left")
	p.change(&edition{}, 100)
	require.Len(t, p.all, 1)
}

func TestRequestsThatAreGatheredArePartedWhereThePipelinesChanged(t *testing.T) {
	p := &plan{}
	p.change(&edition{}, 0)
	p.at(4)
	p.change(&edition{}, 0)
	all := make([]handoff.Batch, 4)
	for i := range all {
		all[i].Position = uint64(2*i + 1)
	}
	require.Equal(t, [][]handoff.Batch{all[:2], all[2:]}, p.split(all))
}
