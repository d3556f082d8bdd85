package ingestion

import (
	"fmt"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/partition"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
)

// maxFaults is the capacity of the fault registry.
const maxFaults = 1000

// newFaultRegistry returns a registry that logs the first occurrence of each fault.
func newFaultRegistry(deps Deps) *fault.Registry {
	return fault.NewRegistry(maxFaults, func(f fault.Finding, first bool) {
		if first {
			deps.Log.Warn("fault detected", "fault.class", f.Class.String(), "fault.kind", f.Kind, "fault.subject", f.Subject,
				"signal", f.Signal.String(), "exception.message", f.Text)
		}
	})
}

// reportPushError records that the consuming service did not accept a batch.
func (s *stream) reportPushError(b handoff.Batch, err error) {
	f := fault.Finding{
		Class: ingestionv1.FaultClass_FAULT_CLASS_CRASH, Kind: fault.Unreachable, Text: fmt.Sprintf("failed to deliver batch: %v", err),
	}
	if handoff.IsFinal(err) {
		f = fault.Finding{
			Class: ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, Kind: fault.Rejected, Items: uint64(b.Items),
			Text: fmt.Sprintf("batch rejected permanently: %v", err),
		}
	}
	s.report(f)
}

// remoteConsumer is a consumer in another process. It reports delivery errors asynchronously.
type remoteConsumer interface {
	OnFault(func(handoff.Fault))
}

func (s *stream) reportRemoteFault(found handoff.Fault) {
	f := fault.Finding{Class: ingestionv1.FaultClass_FAULT_CLASS_OMISSION, Items: found.Items, Text: found.Text}
	switch found.Kind {
	case handoff.Unreachable:
		f.Class, f.Kind = ingestionv1.FaultClass_FAULT_CLASS_CRASH, fault.Unreachable
	case handoff.Gap:
		f.Kind = fault.Gap
	case handoff.Duplicate:
		f.Kind = fault.Duplicate
	case handoff.Reordered:
		f.Kind = fault.Reordering
	case handoff.Corrupt:
		f.Class, f.Kind = ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, fault.Digest
	case handoff.Refused:
		f.Class, f.Kind = ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, fault.Rejected
	}
	s.report(f)
}

// report attributes f to the consuming service and records it.
func (s *stream) report(f fault.Finding) {
	f.Subject, f.Signal = s.ServiceName(), signalOf(s.signal)
	s.door.faults.Report(s.door.deps.Now(), f)
}

// ServiceName returns the name of the service that consumes the signal.
func (s *stream) ServiceName() string { return [...]string{"assembly", "logs", "anomaly"}[s.signal] }

// Status returns the delivery progress of the consuming service.
func (s *stream) Status() *ingestionv1.Destination {
	d := &ingestionv1.Destination{Name: s.ServiceName(), Signal: signalOf(s.signal), Retries: s.dispatcher.Stats().Retries}
	s.ledger.fillStatus(d, 0)
	if partitioned, ok := s.consumer.(partitionedConsumer); ok {
		for _, m := range partitioned.Known() {
			e := &ingestionv1.Endpoint{
				Address: m.Address, Healthy: m.Healthy, InFlight: uint32(m.Open), LastError: m.LastError,
				Shares: uint32(m.Shares), AllShares: partition.Shares,
			}
			if !m.Changed.IsZero() {
				e.ChangedTime = timestamppb.New(m.Changed)
			}
			d.Endpoints = append(d.Endpoints, e)
		}
	}
	return d
}

// partitionedConsumer distributes batches over the instances of a service.
type partitionedConsumer interface{ Known() []partition.Member }
