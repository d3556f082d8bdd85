package queue

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/storage/wal"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
)

// lostCursor discards releases, like a crash before the checkpoint is written.
type lostCursor struct{ Cursor }

func (lostCursor) Release(uint64) error { return nil }

func TestTenantCountsSurviveRestarts(t *testing.T) {
	dir, pool := t.TempDir(), new(buffer.Pool)
	var q *Queue
	reopen := func() {
		if q != nil {
			require.NoError(t, q.Close())
		}
		var err error
		q, err = Open(dir, wal.Options{SegmentBytes: 1 << 17, MaxBytes: 1 << 20, Log: slog.New(slog.DiscardHandler)}, 2, 32<<20, pool)
		require.NoError(t, err)
	}
	add := func(name string, items int) error {
		b := pool.Adopt([]byte{1})
		defer b.Release()
		return q.Append(t.Context(), time.Unix(1, 0), name, items, b, b.Bytes)
	}
	deliver := func(c Cursor, until uint64) {
		r := q.PrimaryReader(c)
		for after := c.Released(); after < until; after++ {
			_, err := r.Next(t.Context(), after)
			require.NoError(t, err)
		}
		require.NoError(t, r.Release(until))
	}
	check := func(want ...Counts) {
		t.Helper()

		for range 2 {
			require.Equal(t, want, []Counts{q.Counts(tenant.Default), q.Counts("acme"), q.Counts("globex")})
			require.ErrorIs(t, add("third", 1), ErrTenantLimit)
			reopen()
		}
	}
	reopen()

	for i, name := range []string{tenant.Default, "acme", "globex", "acme", tenant.Default} {
		require.NoError(t, add(name, 1<<i))
	}
	check(Counts{17, 0, 0}, Counts{10, 0, 0}, Counts{4, 0, 0})
	deliver(lostCursor{q.WAL()}, 2)
	check(Counts{17, 1, 1}, Counts{10, 2, 2}, Counts{4, 0, 0})
	deliver(q.WAL(), 5)
	check(Counts{17, 17, 17}, Counts{10, 10, 10}, Counts{4, 4, 4})
	require.NoError(t, q.Close())
}
