package facts

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const readTime = 5 * time.Second

// slowTables returns a cache whose nth read gives a table in which each entity has the ID n.
func slowTables(entities int) *latestTables {
	reads := 0

	read := func(context.Context) (table []*diagnosisv1.Identity, _ error) {
		time.Sleep(readTime)

		reads++

		for range entities {
			table = append(table, &diagnosisv1.Identity{Id: strconv.Itoa(reads)})
		}

		return table, nil
	}

	return &latestTables{now: time.Now, read: read, byTenant: map[string]cachedTable{}}
}

func readNumber(ctx context.Context, t *testing.T, l *latestTables, links ...*diagnosisv1.IdentityLink) string {
	t.Helper()

	table, err := l.get(ctx, links)
	require.NoError(t, err)

	return table[0].GetId()
}

func TestSmallTableIsReadEachTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := slowTables(LargeSystemEntities - 1)

		require.Equal(t, "1", readNumber(t.Context(), t, l))
		require.Equal(t, "2", readNumber(t.Context(), t, l))
	})
}

func TestLargeTableIsUsedUntilItsSuccessorIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := slowTables(LargeSystemEntities)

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
