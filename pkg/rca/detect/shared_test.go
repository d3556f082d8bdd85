package detect_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/harm"
)

// Two applications that use one database.
const blog, shop = "web,namespace=blog", "web,namespace=shop"

func TestAlertEndsWhileAnEarlierOneOfItsOwnerContinues(t *testing.T) {
	export := route{name: "GET /export", perSecond: 0.05, faults: []fault{{from: 10 * minute, to: hour, failing: 1}}}
	mail := route{name: "POST /mail", perSecond: 1, faults: []fault{{from: 15 * minute, to: 18 * minute, failing: 1}}}
	checkout := route{name: "POST /checkout", perSecond: 1, faults: []fault{{from: 30 * minute, to: 32 * minute, failing: 1}}}

	periods := ledger{routes: []route{export, mail, checkout, busy()}}.periods(40 * minute)
	require.Len(t, periods, 3)

	for i, r := range []route{export, mail, checkout} {
		assert.True(t, periods[i].Covers(operation(r.name)), r.name)
		assert.Equal(t, i == 0, periods[i].Covers(operation(export.name)), r.name)
		assert.NotZero(t, periods[i].paged, r.name)
	}

	assert.Zero(t, periods[0].resolved)
	assert.InDelta(t, 20, periods[1].resolved.Minutes(), 2)
}

func TestSlowdownInAnotherNamespaceIsAnotherAlertUnlessItBeganTogether(t *testing.T) {
	for name, tc := range map[string]struct {
		blog, shop fault
		alerts     int
	}{
		"together": {fault{from: 10 * minute, to: 30 * minute}, fault{from: 10 * minute, to: 30 * minute}, 1},
		"shortly":  {fault{from: 10 * minute, to: 30 * minute}, fault{from: 10*minute + 25*time.Second, to: 25 * minute}, 2},
		"during":   {fault{from: 10 * minute, to: 30 * minute}, fault{from: 20 * minute, to: 25 * minute}, 2},
		"after":    {fault{from: 10 * minute, to: 15 * minute}, fault{from: 17 * minute, to: 25 * minute}, 2},
	} {
		tc.blog.slower = 8
		tc.shop.slower = 8

		periods := ledger{routes: []route{
			{name: "GET /", client: blog, perSecond: 2, faults: []fault{tc.blog}},
			{name: "GET /", client: shop, perSecond: 2, faults: []fault{tc.shop}},
		}}.periods(40 * minute)
		require.Len(t, periods, tc.alerts, name)

		last := periods[len(periods)-1]
		assert.Equal(t, int64(tc.alerts), last.ID, name)
		assert.InDelta(t, tc.shop.from.Minutes(), last.paged.Minutes(), 2, name)
		assert.InDelta(t, tc.shop.to.Minutes(), last.resolved.Minutes(), 2, name)
	}
}

func TestMinorSlowdownDoesNotReopenAPage(t *testing.T) {
	severe := fault{from: 2 * hour, to: 2*hour + 5*minute, slower: 8}
	minor := fault{from: 2*hour + 10*minute, to: 3 * hour, slower: 1.9}

	periods := ledger{routes: []route{busy(severe, minor)}}.periods(3 * hour)
	require.Len(t, periods, 2)

	assert.NotZero(t, periods[0].paged)
	assert.Equal(t, harm.Info, periods[1].Severity)
}

func TestDeployThatSlowsTheQueriesOfAClientIsARegression(t *testing.T) {
	slower := fault{from: 10 * minute, to: hour, slower: 1.65}
	l := ledger{routes: []route{{name: "GET /", client: "web", perSecond: 2, faults: []fault{slower}}}, deploys: []time.Duration{slower.from}}

	periods := l.periods(20 * minute)
	require.Len(t, periods, 1)

	assert.True(t, periods[0].IsRegression)
	assert.Equal(t, harm.Info, periods[0].Severity)
}

func TestChronicAlertIsNotEscalatedDuringAnotherAlertOfItsOwner(t *testing.T) {
	chronic := route{name: "GET /beacon", perSecond: 4, failing: 0.6, faults: []fault{{from: 20 * minute, to: hour, failing: 0.4}}}

	periods := ledger{routes: []route{chronic, busy(fault{from: 15 * minute, to: hour, failing: 1})}}.periods(40 * minute)
	require.NotEmpty(t, periods)

	assert.True(t, periods[0].Chronic)
	assert.Equal(t, harm.Info, periods[0].Severity)
}

func TestSlowdownOfAllNamespacesIsOneAlertDuringAMinorOne(t *testing.T) {
	regression := fault{from: 10 * minute, to: hour, slower: 2.2}
	all := fault{from: 20 * minute, to: 25 * minute, slower: 8}

	periods := ledger{routes: []route{
		{name: "GET /", client: blog, perSecond: 2, faults: []fault{all}},
		{name: "GET /", client: shop, perSecond: 2, faults: []fault{regression, all}},
	}}.periods(24 * minute)
	require.Len(t, periods, 1)

	assert.Less(t, periods[0].opened, all.from)
	assert.Greater(t, periods[0].paged, all.from)
}

func TestRequestsThatEndBeforeTheirCallsAfterAnUnusualWaitHaveFailed(t *testing.T) {
	for endsBeforeCalls, want := range map[bool]harm.Severity{true: harm.Critical, false: harm.Info} {
		stall := fault{from: 10 * minute, to: 10*minute + 40*time.Second, slower: 20, endsBeforeCalls: endsBeforeCalls}

		periods := ledger{routes: []route{{name: "GET /", client: "web", perSecond: 2, faults: []fault{stall}}}}.periods(12 * minute)
		require.Len(t, periods, 1)

		assert.Equal(t, want, periods[0].Severity)
	}
}
