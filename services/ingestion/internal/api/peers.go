package api

import (
	"cmp"
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// AssemblyClient is the part of the assembly API that reports trace quality and span outcomes.
type AssemblyClient interface {
	ListQuality(ctx context.Context, in *assemblyv1.ListQualityRequest, opts ...grpc.CallOption) (*assemblyv1.ListQualityResponse, error)
	GetLedger(ctx context.Context, in *assemblyv1.GetLedgerRequest, opts ...grpc.CallOption) (*assemblyv1.GetLedgerResponse, error)
}

// SamplingClient is the part of the sampling API that lists the agents it configures.
type SamplingClient interface {
	ListAgents(ctx context.Context, in *samplingv1.ListAgentsRequest, opts ...grpc.CallOption) (*samplingv1.ListAgentsResponse, error)
}

const (
	peerPollInterval = 10 * time.Second
	peerTimeout      = 5 * time.Second
)

// peerStats is the result of one poll. A failed call leaves its field empty.
type peerStats struct {
	traces map[string]*assemblyv1.TraceQuality // by service
	ledger *assemblyv1.GetLedgerResponse
	agents *samplingv1.ListAgentsResponse
}

func (t *tenantState) peerStats() *peerStats {
	if stats := t.peers.Load(); stats != nil {
		return stats
	}
	return &peerStats{}
}

// Run polls the peer services for each tenant until ctx is canceled.
func (s *Server) Run(ctx context.Context) error {
	for range ctxtime.TicksFromNow(ctx, peerPollInterval) {
		for _, name := range s.deps.Router.Tenants() {
			s.tenants.Get(name).peers.Store(pollPeers(tenant.NewContext(ctx, name), s.deps))
		}
	}
	return nil
}

func pollPeers(ctx context.Context, deps Deps) *peerStats {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()

	t := &peerStats{traces: map[string]*assemblyv1.TraceQuality{}}
	if deps.Assembly != nil {
		if got, err := deps.Assembly.ListQuality(ctx, &assemblyv1.ListQualityRequest{}); err == nil {
			for _, q := range got.GetServices() {
				t.traces[q.GetServiceId()] = q
			}
		}
		if got, err := deps.Assembly.GetLedger(ctx, &assemblyv1.GetLedgerRequest{}); err == nil {
			t.ledger = got
		}
	}
	if deps.Sampling != nil {
		if got, err := deps.Sampling.ListAgents(ctx, &samplingv1.ListAgentsRequest{PageSize: 1000}); err == nil {
			t.agents = got
		}
	}
	return t
}

// addTo adds sampling outcomes and remote configuration to the graph.
func (t *peerStats) addTo(g *graph) {
	if t.ledger != nil {
		t.addSampling(g)
	}
	const remote, opamp = "configuration/remote-sampling", "configuration/opamp"
	for _, s := range t.agents.GetRemoteSamplers() {
		g.addConfigEdge(remote, "remote sampling", g.resolve(s.GetService()), s.GetResponses())
	}

	configured := map[string]uint64{}
	for _, a := range t.agents.GetAgents() {
		if len(a.GetDocuments()) > 0 {
			service := cmp.Or(a.GetAttributes()["service.name"], a.GetInstanceId())
			configured[service]++
		}
	}

	for service, agents := range configured {
		g.addConfigEdge(opamp, "OpAMP", g.resolve(service), agents)
	}
}

// addSampling turns assembly from a sink into a stage and adds its lifetime span counts.
func (t *peerStats) addSampling(g *graph) {
	const assembly = "sink/assembly"
	for _, n := range g.nodes {
		if n.GetId() == assembly {
			n.Role = ingestionv1.FlowRole_FLOW_ROLE_STAGE
		}
	}

	out := func(id, name string, spans uint64) {
		g.addNode(id, ingestionv1.FlowRole_FLOW_ROLE_SINK, name)
		e := edge(assembly, id, otlp.SignalTraces, spans, 0)
		e.Transform, e.Effect = ingestionv1.FlowTransform_FLOW_TRANSFORM_SAMPLE, ingestionv1.FlowEffect_FLOW_EFFECT_LOSSY
		e.ClusterWide = true
		g.edges = append(g.edges, e)
	}
	dropped := uint64(0)

	for _, d := range t.ledger.GetDropped() {
		if strings.HasSuffix(d.GetReason(), "sampled_out") {
			dropped += d.GetSpans()
		}
	}
	out("assembly/kept", "kept traces", t.ledger.GetKept())
	out("assembly/sampled-out", "sampled out", dropped)
	if n := t.ledger.GetForwarded(); n > 0 {
		out("assembly/forwarded", "kept traces, forwarded", n)
	}
}

// resolve returns the ID of the only producer with the given plain name, or else the name.
func (g *graph) resolve(name string) string {
	var ids []string
	for _, n := range g.nodes {
		if id, ok := strings.CutPrefix(n.GetId(), "producer/"); ok && n.GetName() == name {
			ids = append(ids, id)
		}
	}
	if len(ids) == 1 {
		return ids[0]
	}
	return name
}

// addConfigEdge adds a reverse edge for configuration sent to a service, subject to maxProducers.
func (g *graph) addConfigEdge(from, name, service string, count uint64) {
	id := "producer/" + service
	if !g.known[id] {
		if g.producers >= maxProducers {
			return
		}
		g.producers++
		g.addNode(id, ingestionv1.FlowRole_FLOW_ROLE_PRODUCER, entity.ServiceName(service))
	}
	g.addNode(from, ingestionv1.FlowRole_FLOW_ROLE_STAGE, name)
	g.edges = append(g.edges, &ingestionv1.FlowEdge{
		From: from, To: id, Items: count, Type: ingestionv1.FlowType_FLOW_TYPE_EVENT,
		Effect: ingestionv1.FlowEffect_FLOW_EFFECT_LOSSLESS, Direction: ingestionv1.FlowDirection_FLOW_DIRECTION_REVERSE, ClusterWide: true,
	})
}
