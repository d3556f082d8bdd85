package history

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/spanseries"
)

// charge is the contribution of one entry to one owner.
type charge struct {
	owner, kind, part, client string
	seconds, calls            float64
	outcome                   string
}

func selfCharge(service string, seconds float64) charge {
	return charge{owner: service, part: spanseries.PartSelf, seconds: seconds, calls: 1}
}

func entryLabels(service, name string) []string {
	return []string{spanseries.Service, service, spanseries.SpanName, name, spanseries.SpanKind, "SPAN_KIND_SERVER"}
}

// serveEntry records a request and an entry whose duration is the sum of its charges.
func (h *harness) serveEntry(service, name string, at time.Duration, charges ...charge) {
	var duration time.Duration
	var failed string
	for _, c := range charges {
		h.charge(service, name, at, c)
		duration += time.Duration(c.seconds * float64(time.Second))
		if c.outcome == spanseries.OutcomeFailed {
			failed = spanseries.True
		}
	}

	h.serve(request{service: service, at: at, duration: duration})
	h.observe(spanseries.Entries, at, duration, append(entryLabels(service, name), spanseries.Failed, failed)...)
}

func (h *harness) charge(service, name string, at time.Duration, c charge) {
	labels := slices.Clip(append(entryLabels(service, name),
		spanseries.Owner, c.owner, spanseries.OwnerKind, c.kind, spanseries.Part, c.part, spanseries.Client, c.client))

	h.count(spanseries.ChargedSeconds, at, c.seconds, labels...)
	h.count(spanseries.ChargedCalls, at, c.calls, labels...)
	if c.outcome != "" {
		h.count(spanseries.ChargedEntries, at, 1, append(labels, spanseries.Outcome, c.outcome)...)
	}
}

// charges returns a line for each entry operation, followed by a line for each of its charges.
func (h *harness) charges(q ChargeQuery) (lines []string) {
	resp, err := h.Charges(h.t.Context(), q)
	require.NoError(h.t, err)

	for _, e := range resp.GetEntries() {
		lines = append(lines, fmt.Sprintf("%s %s: %.3gs, %d of %d timed, %d failed, %d rejected",
			e.GetServiceId(), e.GetSpanName(), e.GetSeconds(), e.GetTimedRequests(), e.GetRequests(), e.GetFailed(), e.GetRejected()))

		for _, c := range e.GetCharges() {
			lines = append(lines, fmt.Sprintf("%s (%s) %s from %q: %.3gs, %d calls, outcomes %d %d %d",
				c.GetOwnerId(), incidentreport.EnumWord(c.GetOwnerKind()), incidentreport.EnumWord(c.GetPart()), c.GetClientId(),
				c.GetSeconds(), c.GetCalls(), c.GetFailed(), c.GetRejected(), c.GetUnfinished()))
		}
	}
	return lines
}

// entryServices returns the service of each entry operation.
func (h *harness) entryServices(q ChargeQuery) (ids []string) {
	resp, err := h.Charges(h.t.Context(), q)
	require.NoError(h.t, err)

	for _, e := range resp.GetEntries() {
		ids = append(ids, e.GetServiceId())
	}
	return ids
}

func TestChargesAreSummedAndOrderedByTime(t *testing.T) {
	h := newHarness(t)
	queries := charge{owner: "db", kind: "database", part: spanseries.PartDependency, client: "front", seconds: 2, calls: 3}
	h.serveEntry("front", "GET /", 0, selfCharge("front", 1), queries)

	queries.outcome = spanseries.OutcomeFailed
	h.serveEntry("front", "GET /", -10*time.Second, selfCharge("front", 1), queries)
	h.serveEntry("front", "POST /", 0, selfCharge("front", 7),
		charge{owner: "mail", part: spanseries.PartQueue, client: "front", outcome: spanseries.OutcomeUnfinished},
		charge{owner: spanseries.Overflow, part: spanseries.PartTransit, seconds: 1, calls: 1})
	h.serveEntry("front", "GET /old", -2*time.Minute, selfCharge("front", 1))

	// A rejected entry and a probe have no time.
	for _, name := range []string{"GET /", "GET /healthz"} {
		h.observe(spanseries.Entries, 0, time.Second, append(entryLabels("front", name), spanseries.Excluded, spanseries.True)...)
	}
	h.charge("front", "GET /", 0, charge{owner: "front", part: spanseries.PartSelf, outcome: spanseries.OutcomeRejected})

	want := []string{
		`front POST /: 8s, 1 of 1 timed, 0 failed, 0 rejected`,
		`front (service) self from "": 7s, 1 calls, outcomes 0 0 0`,
		`other () transit from "": 1s, 1 calls, outcomes 0 0 0`,
		`mail (service) queue from "front": 0s, 0 calls, outcomes 0 0 1`,
		`front GET /: 6s, 2 of 3 timed, 1 failed, 1 rejected`,
		`db (database) dependency from "front": 4s, 6 calls, outcomes 1 0 0`,
		`front (service) self from "": 2s, 2 calls, outcomes 0 1 0`,
	}
	assert.Equal(t, want, h.charges(ChargeQuery{Range: lastMinute}))
	assert.Equal(t, want, h.charges(ChargeQuery{Range: Range{End: writeTime.Add(5 * time.Second), Window: time.Minute}}))
}

func TestRetractedChargesAreOmitted(t *testing.T) {
	h := newHarness(t)
	h.serveEntry("front", "GET /", 0, selfCharge("front", 1))

	for _, c := range []charge{{seconds: 0.1, calls: 1}, {seconds: 0.2, calls: 1}, {seconds: -0.3, calls: -2}} {
		c.owner = "cart"
		c.part = spanseries.PartDependency
		h.charge("front", "GET /", 0, c)
		h.flush()
	}

	assert.Len(t, h.charges(ChargeQuery{Range: lastMinute}), 2)
	assert.Empty(t, h.charges(ChargeQuery{Range: lastMinute, Owner: "cart"}))
}

func TestChargesUseTheIDsOfTheServiceGraph(t *testing.T) {
	const cart = "cart,namespace=shop"
	h := newHarness(t)
	h.serve(request{service: cart, duration: time.Second})
	h.serveEntry("front", "GET /", 0,
		charge{owner: "cart.shop", kind: "external", part: spanseries.PartDependency, client: "front", seconds: 2, calls: 1},
		charge{owner: cart, part: spanseries.PartDependency, client: "front", seconds: 1, calls: 1})

	assert.Equal(t, []string{
		`front GET /: 3s, 1 of 1 timed, 0 failed, 0 rejected`,
		`cart,namespace=shop (service) dependency from "front": 3s, 2 calls, outcomes 0 0 0`,
	}, h.charges(ChargeQuery{Range: lastMinute, Owner: "cart"}))
}

func TestChargeFilters(t *testing.T) {
	const production, staging = "api,environment=prod", "api,environment=staging"
	h := newHarness(t)
	h.serveEntry(production, "GET /", 0, selfCharge(production, 3))
	h.serveEntry(staging, "GET /", 0, selfCharge(staging, 2))
	h.serveEntry("front", "GET /", 0, selfCharge(production, 1))

	assert.Equal(t, []string{"front"}, h.entryServices(ChargeQuery{Range: lastMinute, Service: "front"}))
	assert.Equal(t, []string{production, "front"}, h.entryServices(ChargeQuery{Range: lastMinute, Owner: production}))
	assert.Equal(t, []string{production, staging, "front"}, h.entryServices(ChargeQuery{Range: lastMinute, Owner: "api"}))
	assert.Empty(t, h.entryServices(ChargeQuery{Range: lastMinute, Service: "front", Owner: staging}))

	_, err := h.Charges(t.Context(), ChargeQuery{Range: lastMinute, Service: "api"})
	require.ErrorIs(t, err, ErrAmbiguous)

	_, err = h.Charges(t.Context(), ChargeQuery{Range: lastMinute, Service: "unknown"})
	require.ErrorIs(t, err, ErrNotFound)
}

func TestChargesCoverTheRangeOfServiceStatistics(t *testing.T) {
	for _, offset := range []time.Duration{-3 * time.Minute, 0, 3 * time.Minute} {
		h := newHarness(t)
		for i := range 120 {
			h.serveEntry("front", "GET /", offset-time.Duration(i)*time.Second, selfCharge("front", 0.5))
		}

		resp, err := h.Charges(t.Context(), ChargeQuery{Range: lastMinute})
		require.NoError(t, err)
		require.Len(t, resp.GetEntries(), 1, offset)

		want := h.service("front", lastMinute).GetService().GetRed().GetRequests()
		assert.Equal(t, want, resp.GetEntries()[0].GetRequests(), offset)
		assert.Equal(t, want, resp.GetEntries()[0].GetCharges()[0].GetCalls(), offset)
	}
}

func TestChargesAreTruncated(t *testing.T) {
	h := newHarness(t)
	for i := range maxEntries + 1 {
		h.serveEntry("front", fmt.Sprint("GET /", i), 0, selfCharge("front", 1))
	}

	var charges []charge
	for i := range maxCharges + 1 {
		charges = append(charges, selfCharge(fmt.Sprint("worker", i), 1))
	}
	h.serveEntry("batch", "run", 0, charges...)

	resp, err := h.Charges(t.Context(), ChargeQuery{Range: lastMinute, Service: "front"})
	require.NoError(t, err)
	assert.True(t, resp.GetTruncated())
	assert.Len(t, resp.GetEntries(), maxEntries)

	resp, err = h.Charges(t.Context(), ChargeQuery{Range: lastMinute, Service: "front", AllEntries: true})
	require.NoError(t, err)
	assert.False(t, resp.GetTruncated())
	assert.Len(t, resp.GetEntries(), maxEntries+1)

	resp, err = h.Charges(t.Context(), ChargeQuery{Range: lastMinute, Service: "batch"})
	require.NoError(t, err)
	assert.True(t, resp.GetTruncated())
	assert.Len(t, resp.GetEntries()[0].GetCharges(), maxCharges)
}
