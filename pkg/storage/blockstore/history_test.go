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

type kept struct {
	blockstore.Piece
	place blockstore.Place
}

// model drives a store and records the state that a real caller would persist.
type owner struct {
	t       *rapid.T
	disk    *disk
	archive *blockstore.Archive
	end     blockstore.End
	loose   []blockstore.Piece
	pieces  []kept
}

func (o *owner) open() {
	var err error
	o.archive, err = blockstore.Open(blockstore.Options{
		FS: o.disk, Dir: "chunks", SegmentBytes: 1500, BlockBytes: 300,
		Damaged: func(d *blockstore.Damage) { o.t.Fatal(d) },
	}, o.end, slices.Clone(o.loose))
	require.NoError(o.t, err)
}

// termOf hashes n.
func termOf(n uint64) uint64 {
	n = (n + 1) * 0x9e3779b97f4a7c15
	return n ^ n>>29
}

func idOf(n byte) id.Trace { return id.Trace{15: n} }

var pieces = rapid.SliceOfN(rapid.Custom(func(t *rapid.T) blockstore.Piece {
	p := blockstore.Piece{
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

func (o *owner) write() {
	all := pieces.Draw(o.t, "chunks")
	d, err := o.archive.Write(time.Unix(0, 1), all)
	if err != nil {
		require.ErrorIs(o.t, err, errDisk)
		return
	}
	require.Len(o.t, d.Places, len(all))
	if rapid.IntRange(0, 4).Draw(o.t, "commit") == 0 {
		return // simulate a failure to persist End
	}
	o.end = d.End
	if d.Filled {
		o.loose = nil
	} else {
		o.loose = append(o.loose, all...)
	}
	o.archive.Keep(d)
	for i := range all {
		o.pieces = append(o.pieces, kept{all[i], d.Places[i]})
	}
}

func (o *owner) drop() {
	oldest, _ := o.archive.Oldest()
	gone := make(map[blockstore.Place]bool)
	forget := func() {
		o.pieces = slices.DeleteFunc(o.pieces, func(p kept) bool { return gone[p.place] })
	}
	for _, f := range o.archive.Pieces(oldest.Number, oldest.Blocks) {
		gone[f.Place], o.loose = true, nil
	}
	forget()
	for i := range oldest.Blocks {
		for _, f := range o.archive.Pieces(oldest.Number, i) {
			gone[f.Place] = true
		}
	}
	if err := o.archive.Drop(); err != nil {
		require.ErrorIs(o.t, err, errDisk)
		return
	}
	forget()
	// Sync the directory, because a power loss may otherwise restore the dropped files.
	d, err := o.disk.OpenDir("chunks")
	require.NoError(o.t, err)
	require.NoError(o.t, cmp.Or(d.Sync(), d.Close()))
}

// crash simulates a power loss that discards some unsynced data.
func (o *owner) cut() {
	after := o.disk.CrashClone(vfs.CrashCloneCfg{
		UnsyncedDataPercent: rapid.IntRange(0, 100).Draw(o.t, "unsynced"), RNG: rand.New(rand.NewPCG(rapid.Uint64().Draw(o.t, "seed"), 0)),
	})
	require.NoError(o.t, o.archive.Close())
	o.disk = &disk{MemFS: after}
	o.open()
}

func (o *owner) check() {
	newest := make(map[id.Trace]kept)
	for _, p := range o.pieces {
		data, err := o.archive.Read(p.place)
		require.NoError(o.t, err)
		require.Equal(o.t, string(p.Data), string(data))
		newest[p.ID] = p
	}
	for n := range byte(11) {
		found, ok := o.archive.Find(idOf(n))
		want, there := newest[idOf(n)]
		require.Equal(o.t, there, ok)
		if there {
			require.Equal(o.t, want.place, found.Place)
			require.Equal(o.t, want.Start, found.Start)
		}
	}
}

// search compares paginated results with a full scan.
func (o *owner) search() {
	bound := func(name string, from, to int64) int64 { return rapid.Int64Range(from, to).Draw(o.t, name) }
	q := blockstore.Query{
		MinStart: bound("from", -6, 10), MaxStart: bound("until", 5, 21), MinDuration: bound("at least", 0, 5), MaxDuration: bound("at most", 4, 10),
		Limit: rapid.IntRange(1, 5).Draw(o.t, "limit"), Effort: rapid.IntRange(1, 20).Draw(o.t, "scan limit"),
	}
	for range rapid.IntRange(0, 2).Draw(o.t, "terms") {
		q.Terms = append(q.Terms, termOf(rapid.Uint64Range(0, 11).Draw(o.t, "term")))
	}
	at := make(map[blockstore.Place]kept)
	for _, p := range o.pieces {
		at[p.place] = p
	}
	fits := func(p kept) bool {
		newest, _ := o.archive.Find(p.ID)
		missing := slices.ContainsFunc(q.Terms, func(t uint64) bool { return p.Terms != nil && !slices.Contains(p.Terms, t) })
		return newest.Place == p.place && !missing
	}
	var want, got []blockstore.Position
	for _, p := range o.pieces {
		if fits(p) && p.Start >= q.MinStart && p.Start <= q.MaxStart && p.Duration >= q.MinDuration && p.Duration <= q.MaxDuration {
			want = append(want, blockstore.Position{Start: p.Start, ID: p.ID})
		}
	}
	slices.SortFunc(want, func(a, b blockstore.Position) int {
		return cmp.Or(cmp.Compare(b.Start, a.Start), a.ID.Compare(b.ID))
	})
	for {
		hits, next, err := o.archive.Search(q, func(h *blockstore.Hit) (bool, error) {
			data, err := h.Data()
			require.NoError(o.t, err)
			require.Equal(o.t, string(at[h.Place].Data), string(data))
			return fits(at[h.Place]), nil
		})
		require.NoError(o.t, err)
		require.LessOrEqual(o.t, len(hits), q.Limit)
		for _, h := range hits {
			got = append(got, h.Position)
		}
		if q.After = next; next == nil {
			break
		}
	}
	require.Equal(o.t, want, got)
	o.look(q, fits)
	o.searchParts(q)
}

// partsOf returns one part per nanosecond of a chunk. The location makes their IDs unique.
func partsOf(p blockstore.Place, start, duration int64) (parts []blockstore.Position) {
	for at := range duration + 1 {
		parts = append(parts, blockstore.Position{Start: start + at, ID: id.Trace{1, byte(p.Segment), byte(p.Offset >> 8), byte(p.Offset), byte(p.Index)}})
	}
	return parts
}

// searchParts compares paginated parts with a full scan.
func (o *owner) searchParts(q blockstore.Query) {
	q.After, q.MinDuration, q.MaxDuration = nil, 0, math.MaxInt64
	missing := func(p kept) bool {
		return slices.ContainsFunc(q.Terms, func(t uint64) bool { return p.Terms != nil && !slices.Contains(p.Terms, t) })
	}
	var want, got []blockstore.Position
	at := make(map[blockstore.Place]kept)
	for _, p := range o.pieces {
		at[p.place] = p
		for _, part := range partsOf(p.place, p.Start, p.Duration) {
			if !missing(p) && q.Has(part) {
				want = append(want, part)
			}
		}
	}
	slices.SortFunc(want, func(a, b blockstore.Position) int { return cmp.Or(cmp.Compare(b.Start, a.Start), a.ID.Compare(b.ID)) })
	for {
		hits, next, err := o.archive.SearchParts(q, func(h *blockstore.Hit, take func(blockstore.Position)) (int, error) {
			parts := partsOf(h.Place, h.Start, h.Duration)
			for _, part := range parts {
				if !missing(at[h.Place]) && q.Has(part) {
					take(part)
				}
			}
			return len(parts), nil
		})
		require.NoError(o.t, err)
		require.LessOrEqual(o.t, len(hits), q.Limit)
		for _, h := range hits {
			got = append(got, h.Position)
		}
		if q.After = next; next == nil {
			break
		}
	}
	require.Equal(o.t, want, got)
}

// scanBlocks checks that the selected blocks contain every matching chunk exactly once.
func (o *owner) look(q blockstore.Query, fits func(kept) bool) {
	q.After = nil
	seen := make(map[blockstore.Place]int)
	for _, at := range o.archive.Choose(q) {
		require.NoError(o.t, o.archive.Look(&q, at, func(h *blockstore.Hit) error {
			seen[h.Place]++
			return nil
		}))
	}
	for _, p := range o.pieces {
		within := p.Start >= q.MinStart && p.Start <= q.MaxStart && p.Duration >= q.MinDuration && p.Duration <= q.MaxDuration
		require.LessOrEqual(o.t, seen[p.place], 1)
		require.False(o.t, !within && seen[p.place] > 0)
		require.False(o.t, within && fits(p) && seen[p.place] == 0)
		delete(seen, p.place)
	}
	require.Empty(o.t, seen)
	starts := o.archive.Spread(4)
	require.True(o.t, len(starts) < 4 && slices.IsSortedFunc(starts, func(a, b int64) int { return cmp.Compare(b, a) }))
}

func TestStoreMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := &owner{t: t, disk: &disk{MemFS: vfs.NewCrashableMem()}}
		o.open()
		t.Repeat(map[string]func(*rapid.T){
			"write":       func(*rapid.T) { o.write() },
			"write again": func(*rapid.T) { o.write() },
			"search":      func(*rapid.T) { o.search() },
			"drop":        func(*rapid.T) { o.drop() },
			"crash":       func(*rapid.T) { o.cut() },
			"fail":        func(t *rapid.T) { o.disk.fail = rapid.IntRange(1, 12).Draw(t, "step") },
			"":            func(*rapid.T) { o.check() },
		})
		require.NoError(t, o.archive.Close())
	})
}
