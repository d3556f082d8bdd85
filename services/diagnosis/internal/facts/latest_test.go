package facts

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const readTime = 5 * time.Second

// slowTables returns a cache whose nth read gives a table in which each entity has the ID n.
func slowTables(entities int) *latestTables {
	var reads atomic.Int64

	return newLatestTables(time.Now, func(ctx context.Context) (table identityTable, _ error) {
		if err := ctxtime.Sleep(ctx, readTime); err != nil {
			return table, err
		}

		number := strconv.FormatInt(reads.Add(1), 10)
		for range entities {
			table.identities = append(table.identities, &diagnosisv1.Identity{Id: number})
		}

		return table, nil
	})
}

func readNumber(ctx context.Context, t *testing.T, l *latestTables, links ...*diagnosisv1.IdentityLink) string {
	t.Helper()

	table, err := l.get(ctx, links)
	require.NoError(t, err)

	return table.identities[0].GetId()
}

func TestSmallTableIsReadEachTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := slowTables(largeSystemEntities - 1)

		require.Equal(t, "1", readNumber(t.Context(), t, l))
		require.Equal(t, "2", readNumber(t.Context(), t, l))
	})
}

func TestLargeTableIsUsedUntilItsSuccessorIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := slowTables(largeSystemEntities)

		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		_, err := l.get(impatient, nil)
		require.Error(t, err)
		require.Equal(t, "1", readNumber(t.Context(), t, l), "the abandoned read continues")

		time.Sleep(refreshInterval)
		require.Equal(t, "1", readNumber(t.Context(), t, l))

		time.Sleep(2 * readTime)
		require.Equal(t, "2", readNumber(t.Context(), t, l))

		time.Sleep(identityPeriod)
		require.Equal(t, "3", readNumber(t.Context(), t, l), "too old")

		require.Equal(t, "4", readNumber(t.Context(), t, l, &diagnosisv1.IdentityLink{From: "a", To: "b"}), "a new link")
		require.Equal(t, "5", readNumber(tenant.NewContext(t.Context(), "other"), t, l), "another tenant")
	})
}

func TestDeletionDiscardsTheTableAndItsRunningRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := slowTables(largeSystemEntities)
		require.Equal(t, "1", readNumber(t.Context(), t, l))

		time.Sleep(refreshInterval)
		require.Equal(t, "1", readNumber(t.Context(), t, l), "this starts the second read")

		l.forget(tenant.Default)
		time.Sleep(2 * readTime)
		require.Equal(t, "3", readNumber(t.Context(), t, l))
	})
}

func TestCloseEndsARunningRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := slowTables(largeSystemEntities)
		failed := make(chan error)

		go func() {
			_, err := l.get(t.Context(), nil)
			failed <- err
		}()

		synctest.Wait()
		l.close()
		require.ErrorIs(t, <-failed, context.Canceled)

		_, err := l.get(t.Context(), nil)
		require.ErrorContains(t, err, "stopping")
	})
}
