package blockstore_test

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
)

type storedChunk struct {
	blockstore.Chunk
	location blockstore.Location
}

// model drives a store and records the state that a real caller would persist.
type model struct {
	t         *rapid.T
	disk      *faultyFS
	store     *blockstore.Store
	end       blockstore.End
	unflushed []blockstore.Chunk
	chunks    []storedChunk
}

func (m *model) open() {
	var err error
	m.store, err = blockstore.Open(blockstore.Options{
		FS: m.disk, Dir: "chunks", SegmentBytes: 1500, BlockBytes: 300,
		OnCorruption: func(d *blockstore.CorruptionError) { m.t.Fatal(d) },
	}, m.end, slices.Clone(m.unflushed))
	require.NoError(m.t, err)
}

// termOf hashes n.
func termOf(n uint64) uint64 {
	n = (n + 1) * 0x9e3779b97f4a7c15
	return n ^ n>>29
}

func idOf(n byte) id.Trace { return id.Trace{15: n} }

var chunks = rapid.SliceOfN(rapid.Custom(func(t *rapid.T) blockstore.Chunk {
	p := blockstore.Chunk{
		ID: idOf(rapid.ByteRange(1, 9).Draw(t, "id")), Start: rapid.Int64Range(-5, 20).Draw(t, "start"),
		Duration: rapid.Int64Range(0, 9).Draw(t, "duration"), Data: rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(t, "data"),
	}
	if rapid.IntRange(0, 5).Draw(t, "known") > 0 {
		p.Terms = []uint64{}
		for range rapid.IntRange(0, 4).Draw(t, "terms") {
			p.Terms = append(p.Terms, termOf(rapid.Uint64Range(0, 9).Draw(t, "term")))
		}
	}
	return p
}), 0, 6)

func (m *model) write() {
	all := chunks.Draw(m.t, "chunks")
	d, err := m.store.Write(time.Unix(0, 1), all)
	if err != nil {
		require.ErrorIs(m.t, err, errDisk)
		return
	}
	require.Len(m.t, d.Locations, len(all))
	if rapid.IntRange(0, 4).Draw(m.t, "commit") == 0 {
		return // simulate a failure to persist End
	}

	m.end = d.End
	if d.Flushed {
		m.unflushed = nil
	} else {
		m.unflushed = append(m.unflushed, all...)
	}
	m.store.Commit(d)

	for i := range all {
		m.chunks = append(m.chunks, storedChunk{all[i], d.Locations[i]})
	}
}

func (m *model) drop() {
	oldest, _ := m.store.Oldest()
	dropped := make(map[blockstore.Location]bool)
	removeDropped := func() {
		m.chunks = slices.DeleteFunc(m.chunks, func(p storedChunk) bool { return dropped[p.location] })
	}

	for _, f := range m.store.BlockEntries(oldest.Number, oldest.Blocks) {
		dropped[f.Location], m.unflushed = true, nil
	}
	removeDropped()

	for i := range oldest.Blocks {
		for _, f := range m.store.BlockEntries(oldest.Number, i) {
			dropped[f.Location] = true
		}
	}
	if err := m.store.DropOldest(); err != nil {
		require.ErrorIs(m.t, err, errDisk)
		return
	}
	removeDropped()
	// Sync the directory, because a power loss may otherwise restore the dropped files.
	d, err := m.disk.OpenDir("chunks")
	require.NoError(m.t, err)
	require.NoError(m.t, cmp.Or(d.Sync(), d.Close()))
}

// crash simulates a power loss that discards some unsynced data.
func (m *model) crash() {
	after := m.disk.CrashClone(vfs.CrashCloneCfg{
		UnsyncedDataPercent: rapid.IntRange(0, 100).Draw(m.t, "unsynced"), RNG: rand.New(rand.NewPCG(rapid.Uint64().Draw(m.t, "seed"), 0)),
	})
	require.NoError(m.t, m.store.Close())
	m.disk = &faultyFS{MemFS: after}
	m.open()
}

func (m *model) check() {
	newest := make(map[id.Trace]storedChunk)
	for _, p := range m.chunks {
		data, err := m.store.Read(p.location)
		require.NoError(m.t, err)
		require.Equal(m.t, string(p.Data), string(data))
		newest[p.ID] = p
	}

	for n := range byte(11) {
		found, ok := m.store.Find(idOf(n))
		want, exists := newest[idOf(n)]
		require.Equal(m.t, exists, ok)
		if exists {
			require.Equal(m.t, want.location, found.Location)
			require.Equal(m.t, want.Start, found.Start)
		}
	}
}

// search compares paginated results with a full scan.
func (m *model) search() {
	bound := func(name string, from, to int64) int64 { return rapid.Int64Range(from, to).Draw(m.t, name) }
	q := blockstore.Query{
		MinStart: bound("from", -6, 10), MaxStart: bound("until", 5, 21), MinDuration: bound("at least", 0, 5), MaxDuration: bound("at most", 4, 10),
		Limit: rapid.IntRange(1, 5).Draw(m.t, "limit"), ScanLimit: rapid.IntRange(1, 20).Draw(m.t, "scan limit"),
	}

	for range rapid.IntRange(0, 2).Draw(m.t, "terms") {
		q.Terms = append(q.Terms, termOf(rapid.Uint64Range(0, 11).Draw(m.t, "term")))
	}

	at := make(map[blockstore.Location]storedChunk)
	for _, p := range m.chunks {
		at[p.location] = p
	}

	matches := func(p storedChunk) bool {
		newest, _ := m.store.Find(p.ID)
		missing := slices.ContainsFunc(q.Terms, func(t uint64) bool { return p.Terms != nil && !slices.Contains(p.Terms, t) })
		return newest.Location == p.location && !missing
	}
	var want, got []blockstore.Position
	for _, p := range m.chunks {
		startMatches := p.Start >= q.MinStart && p.Start <= q.MaxStart
		durationMatches := p.Duration >= q.MinDuration && p.Duration <= q.MaxDuration
		if matches(p) && startMatches && durationMatches {
			want = append(want, blockstore.Position{Start: p.Start, ID: p.ID})
		}
	}
	slices.SortFunc(want, func(a, b blockstore.Position) int {
		return cmp.Or(cmp.Compare(b.Start, a.Start), a.ID.Compare(b.ID))
	})

	for {
		hits, next, err := m.store.Search(q, func(h *blockstore.Hit) (bool, error) {
			data, err := h.Data()
			require.NoError(m.t, err)
			require.Equal(m.t, string(at[h.Location].Data), string(data))
			return matches(at[h.Location]), nil
		})
		require.NoError(m.t, err)
		require.LessOrEqual(m.t, len(hits), q.Limit)

		for _, h := range hits {
			got = append(got, h.Position)
		}
		if q.After = next; next == nil {
			break
		}
	}
	require.Equal(m.t, want, got)
	m.scanBlocks(q, matches)
	m.searchParts(q)
}

// partsOf returns one part per nanosecond of a chunk. The location makes their IDs unique.
func partsOf(p blockstore.Location, start, duration int64) (parts []blockstore.Position) {
	for at := range duration + 1 {
		parts = append(parts, blockstore.Position{Start: start + at, ID: id.Trace{1, byte(p.Segment), byte(p.Offset >> 8), byte(p.Offset), byte(p.Index)}})
	}
	return parts
}

// searchParts compares paginated parts with a full scan.
func (m *model) searchParts(q blockstore.Query) {
	q.After, q.MinDuration, q.MaxDuration = nil, 0, math.MaxInt64
	missing := func(p storedChunk) bool {
		return slices.ContainsFunc(q.Terms, func(t uint64) bool { return p.Terms != nil && !slices.Contains(p.Terms, t) })
	}
	var want, got []blockstore.Position
	at := make(map[blockstore.Location]storedChunk)
	for _, p := range m.chunks {
		at[p.location] = p
		for _, part := range partsOf(p.location, p.Start, p.Duration) {
			if !missing(p) && q.Contains(part) {
				want = append(want, part)
			}
		}
	}
	slices.SortFunc(want, func(a, b blockstore.Position) int { return cmp.Or(cmp.Compare(b.Start, a.Start), a.ID.Compare(b.ID)) })

	for {
		hits, next, err := m.store.SearchParts(q, func(h *blockstore.Hit, emit func(blockstore.Position)) (int, error) {
			parts := partsOf(h.Location, h.Start, h.Duration)
			for _, part := range parts {
				if !missing(at[h.Location]) && q.Contains(part) {
					emit(part)
				}
			}
			return len(parts), nil
		})
		require.NoError(m.t, err)
		require.LessOrEqual(m.t, len(hits), q.Limit)

		for _, h := range hits {
			got = append(got, h.Position)
		}
		if q.After = next; next == nil {
			break
		}
	}
	require.Equal(m.t, want, got)
}

// scanBlocks checks that the selected blocks contain every matching chunk exactly once.
func (m *model) scanBlocks(q blockstore.Query, matches func(storedChunk) bool) {
	q.After = nil
	seen := make(map[blockstore.Location]int)
	for _, at := range m.store.SelectBlocks(q) {
		require.NoError(m.t, m.store.ScanBlock(&q, at, func(h *blockstore.Hit) error {
			seen[h.Location]++
			return nil
		}))
	}

	for _, p := range m.chunks {
		startMatches := p.Start >= q.MinStart && p.Start <= q.MaxStart
		durationMatches := p.Duration >= q.MinDuration && p.Duration <= q.MaxDuration
		within := startMatches && durationMatches
		require.LessOrEqual(m.t, seen[p.location], 1)
		require.False(m.t, !within && seen[p.location] > 0)
		require.False(m.t, within && matches(p) && seen[p.location] == 0)
		delete(seen, p.location)
	}
	require.Empty(m.t, seen)
	starts := m.store.SplitPoints(4)
	require.True(m.t, len(starts) < 4 && slices.IsSortedFunc(starts, func(a, b int64) int { return cmp.Compare(b, a) }))
}

func TestStoreMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{t: t, disk: &faultyFS{MemFS: vfs.NewCrashableMem()}}
		m.open()
		t.Repeat(map[string]func(*rapid.T){
			"write":       func(*rapid.T) { m.write() },
			"write again": func(*rapid.T) { m.write() },
			"search":      func(*rapid.T) { m.search() },
			"drop":        func(*rapid.T) { m.drop() },
			"crash":       func(*rapid.T) { m.crash() },
			"fail":        func(t *rapid.T) { m.disk.fail = rapid.IntRange(1, 12).Draw(t, "step") },
			"":            func(*rapid.T) { m.check() },
		})
		require.NoError(t, m.store.Close())
	})
}
