package diskspace

import (
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/fairshare"
)

func TestDivide(t *testing.T) {
	const gib = 1024 // all sizes are in MiB

	tests := map[string]struct {
		total, free int64
		stores      []fairshare.Claim
		wantBudget  int64
		wantExcess  []int64
	}{
		"nothing is deleted while the reserve is free": {
			total: 40 * gib, free: 3 * gib,
			stores:     []fairshare.Claim{{Used: 30 * gib}, {Used: 3 * gib}},
			wantBudget: 33 * gib, wantExcess: []int64{0, 0},
		},
		"the largest store shrinks first": {
			total: 40 * gib, free: 2 * gib,
			stores:     []fairshare.Claim{{Used: 30 * gib}, {Used: 3 * gib}},
			wantBudget: 32 * gib, wantExcess: []int64{gib, 0},
		},
		"large stores shrink to the same size": {
			total: 40 * gib, free: gib,
			stores:     []fairshare.Claim{{Used: 5 * gib}, {Used: 4 * gib}, {Used: gib}},
			wantBudget: 8 * gib, wantExcess: []int64{1536, 512, 0},
		},
		"other stores make room for recent data": {
			total: 40 * gib, free: 2 * gib,
			stores:     []fairshare.Claim{{Used: 30 * gib, Min: 30 * gib}, {Used: 3 * gib}},
			wantBudget: 32 * gib, wantExcess: []int64{0, gib},
		},
		"a large volume that is 95% full has room": {
			total: 1000 * gib, free: 50 * gib,
			stores:     []fairshare.Claim{{Used: 10 * gib}},
			wantBudget: 57 * gib, wantExcess: []int64{0},
		},
		"the reserve shrinks with the available space": {
			total: 1000 * gib, free: gib + 600,
			stores:     []fairshare.Claim{{Used: 300}},
			wantBudget: 600, wantExcess: []int64{0},
		},
		"the reserve lets a full disk recover": {
			total: 1000 * gib, free: gib - 100,
			stores:     []fairshare.Claim{{Used: 400}},
			wantBudget: 108, wantExcess: []int64{292},
		},
		"nothing is deleted if the disk would stay full": {
			total: 1000 * gib, free: 100,
			stores:     []fairshare.Claim{{Used: gib, Min: 200}},
			wantBudget: 0, wantExcess: []int64{0},
		},
		"nothing is deleted on an unknown volume": {
			stores:     []fairshare.Claim{{Used: gib}},
			wantExcess: []int64{0},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var stores []fairshare.Claim
			for _, s := range tt.stores {
				stores = append(stores, fairshare.Claim{Used: s.Used * mib, Min: s.Min * mib})
			}

			budget, excess := divide(Usage{TotalBytes: tt.total * mib, FreeBytes: tt.free * mib}, stores)
			for i := range excess {
				excess[i] /= mib
			}

			require.Equal(t, tt.wantBudget, budget/mib)
			require.Equal(t, tt.wantExcess, excess)
		})
	}
}

// storeOf returns a store whose directory holds a file of the given size.
func storeOf(t *testing.T, name StoreName, bytes int) Store {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "data"), make([]byte, bytes), 0o600))

	return Store{Name: name, Dir: dir, Retention: 24 * time.Hour, MaxBytes: 100 * mib}
}

func TestShareFollowsTheVolume(t *testing.T) {
	now := time.Unix(1e9, 0)
	volume := Usage{TotalBytes: 8 * mib, FreeBytes: mib} // the headroom
	budget := NewBudget(func() Usage { return volume }, func() time.Time { return now }, slog.New(slog.DiscardHandler))

	traces := budget.Track(storeOf(t, Traces, 3*mib))
	metrics := budget.Track(storeOf(t, Metrics, 0))

	// A third of the directory is an index.
	spans := Contents{Bytes: 2 * mib, Oldest: now.Add(-time.Hour)}
	traces.Report(spans)
	budget.Update()
	require.EqualValues(t, math.MaxInt64, traces.Report(spans), "before all stores have reported")

	metrics.Report(Contents{})
	budget.Update()
	require.InDelta(t, mib, traces.Report(spans), mib/16)

	status := budget.Status().Stores
	require.Equal(t, LimitRetention, status[0].LimitedBy)
	require.Equal(t, LimitDisk, status[1].LimitedBy)
	require.Equal(t, time.Hour, status[1].OldestAge)
	require.InDelta(t, 3*mib, status[1].UsedBytes, mib/16)

	require.EqualValues(t, 2*mib, traces.Report(Contents{Bytes: 2 * mib, MinBytes: 2 * mib}), "recent data is kept")

	volume.FreeBytes = 4 * mib

	traces.Report(spans)
	budget.Update()
	require.EqualValues(t, math.MaxInt64, traces.Report(spans))
	require.Equal(t, LimitDisk, budget.Status().Stores[1].LimitedBy, "the deleted data is still missing")

	now = now.Add(25 * time.Hour)

	require.Equal(t, LimitRetention, budget.Status().Stores[1].LimitedBy)

	traces.Report(Contents{Bytes: 101 * mib})
	require.Equal(t, LimitSize, budget.Status().Stores[1].LimitedBy)
}

func TestSumHasTheAgeOfTheLargestPart(t *testing.T) {
	older, newer := time.Unix(1, 0), time.Unix(2, 0)

	total := Sum([]Contents{{Bytes: 1, MinBytes: 1, Oldest: older}, {Bytes: 5, MinBytes: 2, Oldest: newer}, {}})
	require.Equal(t, Contents{Bytes: 6, MinBytes: 3, Oldest: newer}, total)
}
