package table_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/pkg/storage/table"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(withClickHouse{m}) }

type withClickHouse struct{ *testing.M }

func (m withClickHouse) Run() int {
	defer clickhousetest.Stop()
	return m.M.Run()
}

type incidents = table.Table[*diagnosisv1.Incident]

// opener opens the same table each time that it is called.
type opener func(limit int) *incidents

func newIncident() *diagnosisv1.Incident { return &diagnosisv1.Incident{} }

func TestEmbedded(t *testing.T) {
	testConformance(t, func(t *testing.T) opener {
		dir := t.TempDir()
		return func(limit int) *incidents {
			tb, err := table.Open(nil, "", dir, limit, newIncident)
			require.NoError(t, err)
			return tb
		}
	})
}

func testConformance(t *testing.T, newTable func(*testing.T) opener) {
	for name, test := range map[string]func(*testing.T, opener){
		"ListPaginatesNewestFirst":                    testListPaginatesNewestFirst,
		"PutReplacesAndPersists":                      testPutReplacesAndPersists,
		"OldestRowsAreEvicted":                        testOldestRowsAreEvicted,
		"TenantsHaveSeparateRowsLimitsAndCheckpoints": testTenantsHaveSeparateRowsLimitsAndCheckpoints,
		"DeletionsPersist":                            testDeletionsPersist,
	} {
		t.Run(name, func(t *testing.T) { test(t, newTable(t)) })
	}
}

func put(t *testing.T, tb *incidents, id, title string) {
	t.Helper()
	require.NoError(t, tb.Put("shop", id, &diagnosisv1.Incident{Id: id, Title: title}))
}

func titles(rows []*diagnosisv1.Incident) (out []string) {
	for _, r := range rows {
		out = append(out, r.GetTitle())
	}
	return out
}

func testListPaginatesNewestFirst(t *testing.T, open opener) {
	tb := open(100)
	defer func() { require.NoError(t, tb.Close()) }()

	for i := range 5 {
		put(t, tb, fmt.Sprintf("%02d", i), fmt.Sprint(i))
	}

	rows, next, err := tb.List("shop", "", 2, nil)
	require.NoError(t, err)
	require.Equal(t, []string{"4", "3"}, titles(rows))
	rows, next, err = tb.List("shop", next, 3, nil)
	require.NoError(t, err)
	require.Equal(t, []string{"2", "1", "0"}, titles(rows))
	require.Empty(t, next)

	odd := func(i *diagnosisv1.Incident) bool { return i.GetTitle() == "1" || i.GetTitle() == "3" }
	rows, next, err = tb.List("shop", "", 1, odd)
	require.NoError(t, err)
	require.Equal(t, []string{"3"}, titles(rows))
	rows, next, err = tb.List("shop", next, 1, odd)
	require.NoError(t, err)
	require.Equal(t, []string{"1"}, titles(rows))
	require.Empty(t, next)
}

func testPutReplacesAndPersists(t *testing.T, open opener) {
	tb := open(100)
	put(t, tb, "a", "first")
	put(t, tb, "a", "second")
	require.NoError(t, tb.Close())

	tb = open(100)
	defer func() { require.NoError(t, tb.Close()) }()

	got, err := tb.Get("shop", "a")
	require.NoError(t, err)
	require.Equal(t, "second", got.GetTitle())

	_, err = tb.Get("shop", "b")
	require.ErrorIs(t, err, table.ErrNotFound)
}

func testOldestRowsAreEvicted(t *testing.T, open opener) {
	tb := open(3)
	for i := range 6 {
		put(t, tb, fmt.Sprintf("%02d", i), fmt.Sprint(i))
	}
	put(t, tb, "05", "five")
	rows, _, err := tb.List("shop", "", 10, nil)
	require.NoError(t, err)
	require.Equal(t, []string{"five", "4", "3"}, titles(rows))
	require.NoError(t, tb.Close())

	tb = open(2)
	defer func() { require.NoError(t, tb.Close()) }()
	put(t, tb, "06", "6")
	rows, _, err = tb.List("shop", "", 10, nil)
	require.NoError(t, err)
	require.Equal(t, []string{"6", "five"}, titles(rows), "a lower limit applies from the next Put")
}

func testTenantsHaveSeparateRowsLimitsAndCheckpoints(t *testing.T, open opener) {
	tb := open(2)
	put(t, tb, "0", "kept")

	many := map[string]*diagnosisv1.Incident{"p1": {Title: "1"}, "p2": {Title: "2"}, "p3": {Title: "3"}}
	require.NoError(t, tb.Commit("sho", many, []byte("position")))
	require.NoError(t, tb.Close())

	tb = open(2)
	defer func() { require.NoError(t, tb.Close()) }()
	require.Equal(t, []string{"sho", "shop"}, tb.Tenants())

	for tenant, want := range map[string][]string{"sho": {"3", "2"}, "shop": {"kept"}, "bank": nil} {
		rows, _, err := tb.List(tenant, "", 10, nil)
		require.NoError(t, err)
		require.Equal(t, want, titles(rows))

		checkpoint, err := tb.Checkpoint(tenant)
		require.NoError(t, err)
		require.Equal(t, tenant == "sho", string(checkpoint) == "position")
	}

	_, err := tb.Get("shop", "3")
	require.ErrorIs(t, err, table.ErrNotFound)
}

func testDeletionsPersist(t *testing.T, open opener) {
	tb := open(10)
	put(t, tb, "a", "deleted")
	put(t, tb, "b", "")
	require.NoError(t, tb.Put("shop", "a", nil))
	require.NoError(t, tb.Put("shop", "c", newIncident()))
	require.NoError(t, tb.Put("bank", "a", newIncident()))
	require.NoError(t, tb.Clear("bank"))
	require.Equal(t, []string{"shop"}, tb.Tenants())
	require.NoError(t, tb.Close())
	_, err := tb.Get("shop", "b")
	require.ErrorIs(t, err, table.ErrClosed)
	require.ErrorIs(t, tb.Clear("shop"), table.ErrClosed)

	tb = open(10)
	defer func() { require.NoError(t, tb.Close()) }()
	require.Equal(t, []string{"shop"}, tb.Tenants())
	require.Equal(t, []string{"", ""}, list(t, tb))
}

func list(t *testing.T, tb *incidents) []string {
	t.Helper()

	rows, _, err := tb.List("shop", "", 100, nil)
	require.NoError(t, err)
	return titles(rows)
}
