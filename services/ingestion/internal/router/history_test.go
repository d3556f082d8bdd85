package router

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

func TestPositionKeepsItsVersion(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := &versionHistory{}
		p.add(&pipelineVersion{}, 0)

		versions := map[uint64]*pipelineVersion{}
		readers := make([]uint64, 3) // last position of each reader
		changes, reached := 0, uint64(0)
		t.Repeat(map[string]func(*rapid.T){
			"lookup": func(t *rapid.T) {
				reader := rapid.IntRange(0, len(readers)-1).Draw(t, "reader")
				readers[reader] = max(1, readers[reader]+rapid.Uint64Range(0, 3).Draw(t, "step"))
				got := p.at(readers[reader])
				if before := versions[readers[reader]]; before != nil {
					require.Same(t, before, got)
				}
				if readers[reader] > reached {
					require.Same(t, p.newest(), got, "new positions use the newest version")
				}

				versions[readers[reader]], reached = got, max(reached, readers[reader])
			},
			"change": func(t *rapid.T) {
				if changes++; changes < maxVersions {
					released := min(readers[0], readers[1], readers[2])
					p.add(&pipelineVersion{}, max(released, 1)-1) // a reader may retry its last position
				}
			},
		})
	})
}

func TestHistoryIsBounded(t *testing.T) {
	p := &versionHistory{}
	for i := range uint64(100) {
		p.add(&pipelineVersion{}, 0)
		p.at(i + 1)
	}
	require.Len(t, p.versions, maxVersions)
	require.Same(t, p.versions[0], p.at(1), "evicted positions use the oldest remaining version")
	p.add(&pipelineVersion{}, 100)
	require.Len(t, p.versions, 1)
}

func TestSplitAtVersionBoundary(t *testing.T) {
	p := &versionHistory{}
	p.add(&pipelineVersion{}, 0)
	p.at(4)
	p.add(&pipelineVersion{}, 0)

	all := make([]handoff.Batch, 4)
	for i := range all {
		all[i].Position = uint64(2*i + 1)
	}
	require.Equal(t, [][]handoff.Batch{all[:2], all[2:]}, p.split(all))
}
