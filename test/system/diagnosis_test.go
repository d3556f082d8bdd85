package system

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	// baselinePeriod is how long the shop runs before a fault.
	baselinePeriod = 70 * time.Second
	// diagnosisTimeout limits the time from fault injection to a correct incident.
	diagnosisTimeout = 90 * time.Second
	// resolveTimeout outlasts the unit tests that run meanwhile. A busy machine does slow the shop, and a slowdown that
	// returns stays open for three times its pause.
	resolveTimeout = 15 * time.Minute
)

// The demo shop is instrumented with the OpenTelemetry SDK, so this covers the entire pipeline. The
// faults follow each other without a pause.
func TestEndToEndFromSDKToIncident(t *testing.T) {
	t.Parallel()
	s := startAll(t, tempPath(t, "data"))
	shop := startShop(t, s)
	first := diagnose(t, s, shop, "slow-leaf", func() {})

	// The incident of a shorter fault stays open for two minutes, because its harm is likely to return.
	wait(t, time.Until(shop.firstFault.Add(70*time.Second)))

	require.Less(t, doJSON(t, http.MethodDelete, shop.control+"/faults/slow-leaf", "", nil), http.StatusMultipleChoices)
	target := shop.injectFault("failing-service")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		all := s.faultIncidents(shop, first.ID)
		require.Len(c, all, 2)
		var got []string
		for _, i := range all {
			require.NotEmpty(c, i.Causes)
			got = append(got, i.Causes[0].Service, i.State)
		}
		require.Equal(c, []string{target, "INCIDENT_STATE_OPEN", first.Causes[0].Service, "INCIDENT_STATE_RESOLVED"}, got)
		require.Equal(c, "CAUSE_KIND_FAILING", all[0].Causes[0].Kind)
		require.Equal(c, first.ID, all[1].ID)
	}, resolveTimeout, time.Second)
}

func TestIntegrationDiagnosesFault(t *testing.T) {
	t.Parallel()

	for _, fault := range []string{"retry-storm", "saturation"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			s := startAll(t, tempPath(t, "data"))
			diagnose(t, s, startShop(t, s), fault, func() {})
		})
	}
}

// diagnose checks that the healthy shop raises no incident, calls beforeFault, injects the fault
// and waits for an incident with the correct root cause.
func diagnose(t *testing.T, s *system, shop *shop, fault string, beforeFault func()) incident {
	t.Helper()

	for healthy := time.Now().Add(baselinePeriod); time.Now().Before(healthy); {
		require.Empty(t, s.faultIncidents(shop, ""), "unexpected incident before the fault")
		wait(t, time.Second)
	}
	beforeFault()

	target, begin := shop.injectFault(fault), time.Now()
	require.NotEmpty(t, target)
	var found incident
	s.gateway.await(diagnosisTimeout, "an incident attributed to "+target, func() bool {
		found = incident{}
		for _, i := range s.incidents() {
			var full struct{ Incident incident }
			require.Equal(t, http.StatusOK, s.get("/api/v1/incidents/"+i.ID, &full))
			if hasRootCause(full.Incident, target) {
				found = full.Incident
				return true
			}
		}
		return false
	})
	t.Logf("%s: %q with confidence %.2f after %v", fault, found.Title, found.Causes[0].Confidence, time.Since(begin).Round(time.Second))
	require.Len(t, s.faultIncidents(shop, found.ID), 1, "one fault must raise exactly one incident")
	s.checkEvidence(found)
	return found
}

// faultIncidents omits the incidents other than keepID that an overloaded test machine can cause,
// because it does delay the shop: queueing at any time, and other delays before the first fault.
func (s *system) faultIncidents(shop *shop, keepID string) []incident {
	const onsetError = 10 * time.Second
	return slices.DeleteFunc(s.incidents(), func(i incident) bool {
		if i.ID == keepID || len(i.Causes) == 0 {
			return false
		}

		kind := i.Causes[0].Kind
		isDelay := kind == "CAUSE_KIND_SLOW" || kind == "CAUSE_KIND_UNKNOWN"
		precedesFault := shop.firstFault.IsZero() || shop.firstFault.Sub(i.StartTime) > onsetError
		isEarlyDelay := isDelay && precedesFault
		return kind == "CAUSE_KIND_QUEUEING" || isEarlyDelay
	})
}

// hasRootCause reports whether service is the top cause, with both trace and series evidence.
func hasRootCause(i incident, service string) bool {
	if len(i.Causes) == 0 || i.Causes[0].Service != service {
		return false
	}

	traces, series := 0, 0
	for _, e := range i.Causes[0].Evidence {
		if e.Trace != nil {
			traces++
		}
		if e.Chart != nil {
			series++
		}
	}
	return traces > 0 && series > 0
}

// checkEvidence checks that each evidence trace is stored and has a critical path.
func (s *system) checkEvidence(i incident) {
	s.t.Helper()

	for _, e := range i.Causes[0].Evidence {
		if e.Trace == nil {
			continue
		}
		var path struct{ Segments []struct{ SpanID string } }
		require.Equal(s.t, http.StatusOK, s.get("/api/v1/traces/"+e.Trace.TraceID, nil))
		require.Equal(s.t, http.StatusOK, s.get("/api/v1/traces/"+e.Trace.TraceID+"/critical-path", &path))
		require.NotEmpty(s.t, path.Segments)
	}
}

// wait sleeps for d. Use it only to check that something does not happen.
func wait(t *testing.T, d time.Duration) {
	t.Helper()

	select {
	case <-time.After(d):
	case <-t.Context().Done():
		require.NoError(t, t.Context().Err())
	}
}
