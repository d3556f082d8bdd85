package diagnosis

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

const (
	open     = diagnosisv1.IncidentState_INCIDENT_STATE_OPEN
	resolved = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED
	slow     = diagnosisv1.CauseKind_CAUSE_KIND_SLOW
)

func TestSlowServiceIsIdentifiedWithEvidence(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.advance(time.Minute)
	h.storeSlow()
	h.openAnomaly("log.template.rate store", 9, 0.1, 3).Series.Labels["template_id"] = "t1"
	h.traces = append(h.traces, trace("a", 20*time.Millisecond, "front", "shop", "store"), trace("b", 450*time.Millisecond, "front", "shop", "store"))
	h.templates = []*logsv1.LogTemplate{
		{Id: "t1", Service: "store", Template: "disk was slow for <*> ms"},
		{Id: "t2", Service: "store", Template: "read <*> rows"},
		{Id: "t3", Service: "store", Template: "disk died", MaxSeverityNumber: 17, FirstTime: timestamppb.New(h.now)},
	}
	h.advance(30 * time.Second)

	all := h.incidents()
	require.Len(t, all, 1)
	i := all[0]
	require.Equal(t, open, i.GetState())
	require.Equal(t, "store is slow", i.GetTitle())
	require.Equal(t, []string{"front", "shop", "store"}, i.GetServices())
	require.Len(t, i.GetAnomalies(), 7)
	top := i.GetCauses()[0]
	require.Equal(t, "store", top.GetService())
	require.Equal(t, slow, top.GetKind())
	require.Greater(t, top.GetConfidence(), 0.9)
	require.Contains(t, top.GetExplanation(), "store is slow")

	var traces, templates, edges []string
	for _, e := range top.GetEvidence() {
		require.NotEmpty(t, e.GetStatement())
		if e.GetTrace() != nil {
			traces = append(traces, e.GetTrace().GetTraceId()[:1])
		}
		if e.GetLogTemplate() != nil {
			templates = append(templates, e.GetLogTemplate().GetTemplateId())
		}
		if e.GetEdge() != nil {
			edges = append(edges, e.GetEdge().GetClient()+">"+e.GetEdge().GetServer())
		}
	}
	require.Equal(t, []string{"b"}, traces)
	require.Equal(t, []string{"t3", "t1"}, templates)
	require.ElementsMatch(t, []string{"shop>store", "front>shop"}, edges)
	require.Equal(t, "self time (p90) of store rose from 5 ms to 400 ms", top.GetEvidence()[0].GetStatement())
	require.Contains(t, h.changed, i.GetId())

	require.Contains(t, top.String(), "new log template in store: disk died")
	h.templates = nil
	require.NotContains(t, h.incidents()[0].String(), "disk", "deleted log text must not remain in the evidence")
}

func TestListOmitsAnomaliesAndEvidence(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.storeSlow()
	h.advance(5 * time.Second)
	out, err := h.s.server.ListIncidents(t.Context(), &diagnosisv1.ListIncidentsRequest{State: open, Service: "shop"})
	require.NoError(t, err)
	require.Len(t, out.GetIncidents(), 1)
	require.Empty(t, out.GetIncidents()[0].GetAnomalies())
	require.NotEmpty(t, out.GetIncidents()[0].GetCauses())
	for _, c := range out.GetIncidents()[0].GetCauses() {
		require.Empty(t, c.GetEvidence())
	}
	out, err = h.s.server.ListIncidents(t.Context(), &diagnosisv1.ListIncidentsRequest{Service: "nobody"})
	require.NoError(t, err)
	require.Empty(t, out.GetIncidents())
}

func TestIncidentResolvesAfterTimeout(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.storeSlow()
	h.advance(20 * time.Second)
	h.endAnomalies()
	end := h.now
	h.advance(h.cfg.ResolveTimeout - time.Second)
	require.Equal(t, open, h.incidents()[0].GetState())
	h.advance(time.Second)
	i := h.incidents()[0]
	require.Equal(t, resolved, i.GetState())
	require.Equal(t, end, i.GetEndTime().AsTime())
	require.Equal(t, "store", i.GetCauses()[0].GetService(), "a resolved incident must keep its causes")
	h.advance(3 * time.Minute)
	require.Len(t, h.incidents(), 1)
}

func TestNoisyOperationOpensNoIncident(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.openAnomaly("service.latency.p90 shop", 8, 0.02, 0.04)
	h.openAnomaly("service.self_time.p90 shop", 8, 0.02, 0.04)
	h.openAnomaly("edge.latency.p90 front>shop", 8, 0.02, 0.04)
	h.openAnomaly("service.request.rate store", 20, 10, 20)
	h.advance(time.Minute)
	require.Empty(t, h.incidents())
}

func TestIncidentSurvivesRestart(t *testing.T) {
	h := newHarness(t)
	h.open()
	h.storeSlow()
	h.advance(20 * time.Second)
	id := h.incidents()[0].GetId()
	h.open()
	h.advance(10 * time.Second)
	require.Len(t, h.incidents(), 1)
	require.Equal(t, "store", h.incidents()[0].GetCauses()[0].GetService())
	require.Greater(t, h.incidents()[0].GetCauses()[0].GetConfidence(), 0.9)

	h.open()
	h.endAnomalies()
	h.advance(h.cfg.ResolveTimeout + time.Second)
	require.Len(t, h.incidents(), 1)
	require.Equal(t, id, h.incidents()[0].GetId())
	require.Equal(t, resolved, h.incidents()[0].GetState())
}

func TestPeerOutageLeavesIncidentsUnchanged(t *testing.T) {
	h := newHarness(t)
	s := h.open()
	h.storeSlow()
	h.advance(20 * time.Second)
	before := h.incidents()[0]
	h.down = errors.New("gone")
	for range 120 {
		h.tick()
		require.ErrorContains(t, s.monitor.Poll(t.Context()), "list anomalies: gone")
	}
	require.Equal(t, before.GetUpdateTime().AsTime(), h.incidents()[0].GetUpdateTime().AsTime())
	require.NoError(t, s.Ready())
	h.down = nil
	h.advance(5 * time.Second)
	require.Equal(t, open, h.incidents()[0].GetState())
}

func TestOverlappingIncidentsMergeIntoOldest(t *testing.T) {
	h := newHarness(t)
	h.graph.Edges = append(h.graph.Edges, &assemblyv1.Edge{ClientId: "left", ServerId: "front", Red: &assemblyv1.Red{Requests: 1}})
	h.open()
	h.openAnomaly("service.own_error.ratio left", 20, 0, 0.5)
	h.openAnomaly("service.latency.p90 left", 20, 0.01, 0.5)
	h.advance(time.Second)
	h.openAnomaly("service.own_error.ratio store", 20, 0, 0.5)
	h.openAnomaly("service.latency.p90 store", 20, 0.01, 0.5)
	h.advance(time.Second)
	require.Len(t, h.incidents(), 2)
	h.openAnomaly("service.error.ratio front", 9, 0, 0.5)
	h.openAnomaly("service.error.ratio shop", 9, 0, 0.5)
	h.advance(time.Second)
	all := h.incidents()
	require.Len(t, all, 2)
	require.Equal(t, resolved, all[0].GetState())
	require.Contains(t, all[0].GetTitle(), "merged into "+all[1].GetId())
	require.Equal(t, open, all[1].GetState())
	require.Len(t, all[1].GetAnomalies(), 6)
}

func TestRequestValidation(t *testing.T) {
	h := newHarness(t)
	v := h.open().server
	for field, in := range map[string]*diagnosisv1.ListIncidentsRequest{
		"page_size":  {PageSize: -1},
		"page_token": {PageToken: "?"},
		"state":      {State: 99},
	} {
		_, err := v.ListIncidents(t.Context(), in)
		require.Equal(t, codes.InvalidArgument, status.Code(err), field)
		require.Equal(t, field, status.Convert(err).Details()[0].(*errdetails.BadRequest).GetFieldViolations()[0].GetField())
	}
	_, err := v.GetIncident(t.Context(), &diagnosisv1.GetIncidentRequest{Id: "x"})
	require.Equal(t, codes.NotFound, status.Code(err))
}

func TestConfigValidation(t *testing.T) {
	err := Config{}.Validate()
	for _, field := range []string{"poll-interval", "threshold", "group-window", "resolve-timeout", "max-causes", "max-incidents"} {
		require.ErrorContains(t, err, "diagnosis."+field+" must be")
	}
	_, err = New(Config{}, Deps{})
	require.Error(t, err)
}

func TestRunStopsOnCancel(t *testing.T) {
	h := newHarness(t)
	s := h.open()
	h.s = nil // Run closes it
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	cancel()
	require.NoError(t, <-done)
}

func TestServiceStates(t *testing.T) {
	h := newHarness(t)
	h.open()
	states := func() (lines []string) {
		out, err := h.s.server.ListServiceStates(t.Context(), &diagnosisv1.ListServiceStatesRequest{})
		require.NoError(t, err)
		for _, s := range out.GetStates() {
			lines = append(lines, strings.TrimPrefix(s.GetState().String(), "HEALTH_STATE_")+" "+s.GetReason())
		}
		return lines
	}
	h.graph.Services[0].Red.Requests = 0
	h.unmonitored = map[string]string{"shop": "series limit reached"}
	require.Equal(t, []string{"UNKNOWN No recent requests.", "UNKNOWN series limit reached", "HEALTHY "}, states())

	h.openAnomaly("service.own_error.ratio store", 30, 0, 0.5)
	require.Contains(t, states()[2], "FAILING", "a failure does not need an incident")
	h.openAnomaly("service.error.ratio shop", 20, 0, 0.05)
	h.advance(time.Second)
	require.Equal(t, []string{
		"DEGRADED error ratio of shop rose from 0% to 5%", "FAILING ratio of errors originating in store rose from 0% to 50%",
	}, states()[1:])

	h.down = errors.New("gone")
	require.Equal(t, slices.Repeat([]string{"UNKNOWN The anomaly service is unreachable."}, 3), states())
	_, err := h.open().server.ListServiceStates(t.Context(), &diagnosisv1.ListServiceStatesRequest{})
	require.Equal(t, codes.Unavailable, status.Code(err))
}

func TestTenantsAreIsolated(t *testing.T) {
	h := newHarness(t)
	srv, other := h.open().server, tenant.NewContext(t.Context(), "other")
	h.storeSlow()
	h.advance(time.Second)
	list, err := srv.ListIncidents(other, &diagnosisv1.ListIncidentsRequest{})
	require.NoError(t, err)
	require.Empty(t, list.GetIncidents())
	_, err = srv.GetIncident(other, &diagnosisv1.GetIncidentRequest{Id: h.incidents()[0].GetId()})
	require.Equal(t, codes.NotFound, status.Code(err))
	states, err := srv.ListServiceStates(other, &diagnosisv1.ListServiceStatesRequest{})
	require.NoError(t, err)
	require.Equal(t, diagnosisv1.HealthState_HEALTH_STATE_HEALTHY, states.GetStates()[2].GetState())
	tenants, err := srv.ListTenants(t.Context(), &diagnosisv1.ListTenantsRequest{})
	require.NoError(t, err)
	require.Equal(t, []string{tenant.Default}, tenants.GetTenants())
}

func TestNamespacesGetSeparateIncidents(t *testing.T) {
	h := newHarness(t)
	h.open()
	ids := []string{"api,namespace=a", "api,namespace=b"}
	for _, id := range ids {
		h.graph.Services = append(h.graph.Services, &assemblyv1.Service{Id: id, Kind: assemblyv1.NodeKind_NODE_KIND_SERVICE})
		h.openAnomaly("service.error.ratio "+id, 30, 0, 0.5)
		h.openAnomaly("service.own_error.ratio "+id, 30, 0, 0.5)
	}
	h.advance(h.cfg.SingleAnomalyDuration)
	require.Len(t, h.incidents(), 2)
	for _, id := range ids {
		out, err := h.s.server.ListIncidents(t.Context(), &diagnosisv1.ListIncidentsRequest{Service: id})
		require.NoError(t, err)
		require.Len(t, out.GetIncidents(), 1)
		require.Equal(t, "api is failing", out.GetIncidents()[0].GetTitle())
		require.Equal(t, id, out.GetIncidents()[0].GetCauses()[0].GetServiceId())
	}
}

func TestWaitsOnEdgesHaveTheirOwnCauses(t *testing.T) {
	for want, series := range map[string][]string{
		"store is slow: requests wait longer in the network": {"edge.transit.p90 shop>store", "edge.latency.p90 shop>store"},
		"shop is saturated":            {"edge.connect.p90 shop>store"},
		"store is slow: its self time": {"edge.connect.p90 shop>store", "edge.latency.p90 shop>store", "service.latency.p90 store", "service.self_time.p90 store"},
	} {
		h := newHarness(t)
		h.open()
		for _, s := range append(series, "service.latency.p90 shop", "edge.latency.p90 front>shop", "service.latency.p90 front") {
			h.openAnomaly(s, 20, 0.01, 0.4)
		}
		h.advance(15 * time.Second)
		top := h.incidents()[0].GetCauses()[0]
		require.Contains(t, top.GetExplanation(), want)
		require.Greater(t, top.GetConfidence(), 0.8, want)
	}
}
