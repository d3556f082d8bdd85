package membudget

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
)

// With this limit, the share of queries is 100 MiB.
const queryTestLimit, mib = 400 << 20, 1 << 20

// testQuery holds memory until finish is called.
type testQuery struct {
	isRunning bool
	attempts  int
	done      chan struct{}
	result    chan error
}

// startQuery returns when the query is running, waiting or has failed. It must be called in a synctest bubble.
func startQuery(t *testing.T, b *Budget, tenantID string, bytes int64) *testQuery {
	q := &testQuery{done: make(chan struct{}), result: make(chan error, 1)}

	go func() {
		q.result <- b.RunQuery(tenant.NewContext(t.Context(), tenantID), func(ctx context.Context) error {
			q.attempts++

			if err := Hold(ctx, bytes); err != nil {
				return err
			}

			q.isRunning = true

			select {
			case <-q.done:
			case <-ctx.Done():
			}
			return nil
		})
	}()

	synctest.Wait()
	return q
}

func (q *testQuery) finish() error {
	close(q.done)
	synctest.Wait()
	return <-q.result
}

func TestLargeQueriesDoNotDelaySmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(queryTestLimit)

		first := startQuery(t, b, "a", 75*mib)
		second := startQuery(t, b, "a", 75*mib)
		require.True(t, first.isRunning)
		require.False(t, second.isRunning)
		require.EqualValues(t, 75*mib, b.QueryBytes(), "a waiting query holds nothing")

		require.True(t, startQuery(t, b, "a", 13*mib).isRunning)
		require.False(t, startQuery(t, b, "a", 1).isRunning, "the tenant has used its part")
		require.True(t, startQuery(t, b, "b", 12*mib).isRunning)
	})
}

func TestQueryRestartsWhenMemoryIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(queryTestLimit)
		first := startQuery(t, b, "a", 60*mib)
		second := startQuery(t, b, "b", 60*mib)

		require.NoError(t, first.finish())
		require.NoError(t, second.finish())
		require.Equal(t, 2, second.attempts)
		require.Zero(t, b.QueryBytes())
		require.Empty(t, b.queries.tenants)
	})
}

func TestLargeQueriesLeaveSlotsForSmallOnes(t *testing.T) {
	for name, bytes := range map[string]int64{"memory": 2 * mib, "time": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := New(queryTestLimit)

				var all []*testQuery
				for range maxTenantQueries {
					all = append(all, startQuery(t, b, "a", bytes))
				}

				<-time.After(2 * smallQueryTime)

				small := startQuery(t, b, "a", 1)
				require.True(t, small.isRunning)

				for _, q := range all {
					close(q.done)
				}

				for _, q := range all {
					require.NoError(t, <-q.result)
				}

				require.NoError(t, small.finish())
				require.Zero(t, b.queries.total)
			})
		})
	}
}

func TestResponseStaysReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(queryTestLimit)

		writeCtx, abort := context.WithCancel(t.Context())
		defer abort()

		ctx, sent := b.WithResponse(t.Context(), abort)

		query := func(ctx context.Context) error {
			require.NoError(t, Hold(ctx, 10*mib))
			return HoldResponse(ctx, 60*mib)
		}

		for range 2 {
			require.NoError(t, b.RunQuery(ctx, query), "a request does not wait for itself")
			require.EqualValues(t, 60*mib, b.QueryBytes())
		}

		<-time.After(2 * maxResponseTime)
		require.EqualValues(t, 60*mib, b.QueryBytes(), "an unread response still uses memory")
		require.NoError(t, writeCtx.Err(), "no query needs the memory")

		waiting := startQuery(t, b, "b", 60*mib)

		<-writeCtx.Done()
		sent()
		require.NoError(t, waiting.finish())
		require.Empty(t, b.queries.tenants)
	})
}

func TestTenantsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(queryTestLimit)
		first := startQuery(t, b, "a", 40*mib)
		second := startQuery(t, b, "a", 40*mib)

		var backlog []*testQuery
		for range 20 {
			backlog = append(backlog, startQuery(t, b, "a", 20*mib))
		}

		other := startQuery(t, b, "b", 70*mib)
		require.NoError(t, first.finish())
		require.NoError(t, second.finish())

		running := slices.DeleteFunc(backlog, func(q *testQuery) bool { return !q.isRunning })
		require.Len(t, running, 1, "the backlog was first, and gets one turn")
		require.NoError(t, running[0].finish())
		require.True(t, other.isRunning)
	})
}

func TestWaitEndsBeforeTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(queryTestLimit)
		startQuery(t, b, "a", 75*mib)

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()

		require.ErrorIs(t, b.RunQuery(ctx, func(ctx context.Context) error { return Hold(ctx, 75*mib) }), ErrQueriesBusy)
		require.NoError(t, ctx.Err())
	})
}

func TestOneTenantDoesNotTakeAllSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(queryTestLimit)
		for range maxTenantQueries {
			require.True(t, startQuery(t, b, "a", 1).isRunning)
		}

		require.False(t, startQuery(t, b, "a", 1).isRunning)

		waiting := startQuery(t, b, "a", 1)
		require.True(t, startQuery(t, b, "b", 1).isRunning)

		err := <-waiting.result
		require.ErrorIs(t, err, ErrQueriesBusy)
		require.ErrorContains(t, err, "a tenant may run 8")
	})
}

func TestRefusalCancelsTheQueryAndReplacesItsResult(t *testing.T) {
	err := New(queryTestLimit).RunQuery(t.Context(), func(ctx context.Context) error {
		require.NoError(t, Hold(ctx, 30*mib))
		require.NoError(t, Reserve(ctx, 40*mib))
		require.NoError(t, Reserve(ctx, 45*mib), "phases do not add up")
		require.Error(t, Reserve(ctx, 46*mib))
		require.Error(t, ctx.Err())
		return nil
	})
	require.ErrorIs(t, err, ErrQueryTooLarge)
	require.ErrorContains(t, err, "76.0 MiB of memory or more, exceeding the limit of 75.0 MiB")
}

func TestQueryLimitFollowsTheFreeMemory(t *testing.T) {
	const criticalBytes = queryTestLimit / 100 * criticalPercent

	for freeBytes, wantBytes := range map[int64]int64{200 * mib: 75 * mib, 40 * mib: 30 * mib, 1: 75 * mib / 4} {
		b := New(queryTestLimit)
		b.ObserveHeap(criticalBytes-freeBytes, queryTestLimit)

		require.NoError(t, b.RunQuery(t.Context(), func(ctx context.Context) error { return Hold(ctx, wantBytes) }))
		require.ErrorIs(t, b.RunQuery(t.Context(), func(ctx context.Context) error { return Hold(ctx, wantBytes+1) }), ErrQueryTooLarge)
	}
}
