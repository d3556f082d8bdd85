package attestation

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

func (a *Attestor) registerMetrics(m metric.Meter) error {
	inst := instrument.NewSet(m, "triflow.ingestion.attestation.")
	signed := inst.ObservableCounter("signed", "{receipt}", "Receipts signed.")
	dropped := inst.ObservableCounter("dropped", "{batch}", "Batches not signed because the signing queue was full.")
	skipped := inst.ObservableCounter("skipped", "{request}", "Requests with sequence numbers that cannot be signed: split, merged, JSON-encoded, or with an overlong stream name.")
	found := inst.ObservableCounter("contradictions", "{contradiction}", "Contradictions found between receipts.")
	rejected := inst.ObservableCounter("rejected", "{call}", "Calls rejected because a receipt was not signed by a known instance.")
	stale := inst.ObservableCounter("stale", "{receipt}", "Receipts ignored because they are older than the retained window.")
	sent := inst.ObservableCounter("sent", "{receipt}", "Receipts sent, by peer.")
	received := inst.ObservableCounter("received", "{receipt}", "Receipts received, by signing peer.")
	lost := inst.ObservableCounter("lost", "{receipt}", "Receipts not delivered because the peer rejected them or its queue overflowed, by peer.")
	_, err := inst.Observe(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(signed, int64(a.signed.Load()))
		o.ObserveInt64(dropped, int64(a.dropped.Load()))
		o.ObserveInt64(skipped, int64(a.skipped.Load()))
		o.ObserveInt64(found, int64(a.contradictions.Load()))
		o.ObserveInt64(rejected, int64(a.rejected.Load()))
		_, old := a.store.Counts()
		o.ObserveInt64(stale, int64(old))

		for name, p := range a.peers {
			attrs := metric.WithAttributeSet(attribute.NewSet(attribute.String("peer", name)))
			o.ObserveInt64(sent, int64(p.sent.Load()), attrs)
			o.ObserveInt64(received, int64(p.received.Load()), attrs)
			o.ObserveInt64(lost, int64(p.lost.Load()), attrs)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("create attestation metrics: %w", err)
	}
	return nil
}

// DataFlow returns the peers and the receipt traffic between them, for the data flow graph.
func (a *Attestor) DataFlow() (nodes []*ingestionv1.FlowNode, edges []*ingestionv1.FlowEdge) {
	if a == nil {
		return nil, nil
	}

	lateral := func(from, to string, receipts uint64) *ingestionv1.FlowEdge {
		return &ingestionv1.FlowEdge{
			From: from, To: to, Items: receipts, Type: ingestionv1.FlowType_FLOW_TYPE_EVENT,
			Effect: ingestionv1.FlowEffect_FLOW_EFFECT_LOSSLESS, Direction: ingestionv1.FlowDirection_FLOW_DIRECTION_LATERAL, ClusterWide: true,
		}
	}
	id := func(name string) string { return "collector/" + name }
	own := id(a.name)
	nodes = append(nodes, &ingestionv1.FlowNode{Id: own, Role: ingestionv1.FlowRole_FLOW_ROLE_STAGE, Name: a.name})
	for _, name := range slices.Sorted(maps.Keys(a.peers)) {
		p := a.peers[name]
		nodes = append(nodes, &ingestionv1.FlowNode{Id: id(name), Role: ingestionv1.FlowRole_FLOW_ROLE_STAGE, Name: name})
		edges = append(edges, lateral(own, id(name), p.sent.Load()), lateral(id(name), own, p.received.Load()))
	}
	return nodes, edges
}
