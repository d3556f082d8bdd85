package ingestion

import (
	"fmt"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/partition"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
)

// mostFaults is how many faults are remembered.
const mostFaults = 1000

// openFaults makes the registry that all detectors report to; a fault that was not known is a line in the log.
func openFaults(deps Deps) *fault.Registry {
	return fault.NewRegistry(mostFaults, func(f fault.Finding, first bool) {
		if first {
			deps.Log.Warn("fault found", "fault.class", f.Class.String(), "fault.kind", f.Kind, "fault.subject", f.Subject,
				"signal", f.Signal.String(), "exception.message", f.Text)
		}
	})
}

// notTaken reports that the owner of the signal did not take a batch.
func (s *stream) notTaken(b handoff.Batch, err error) {
	f := fault.Finding{
		Class: ingestionv1.FaultClass_FAULT_CLASS_CRASH, Kind: fault.Unreachable, Text: fmt.Sprintf("batch not taken: %v", err),
	}
	if handoff.IsFinal(err) {
		f = fault.Finding{
			Class: ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, Kind: fault.Refused, Items: uint64(b.Items),
			Text: fmt.Sprintf("batch refused for good: %v", err),
		}
	}
	s.report(f)
}

// remote is a receiver in another process. It takes batches while nobody hears it, and tells of that otherwise.
type remote interface {
	OnFault(func(handoff.Fault))
}

// astray reports what went wrong on the way to a receiver in another process.
func (s *stream) astray(found handoff.Fault) {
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
		f.Class, f.Kind = ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, fault.Refused
	}
	s.report(f)
}

// report fills in whom a fault of the owner of the signal is about.
func (s *stream) report(f fault.Finding) {
	f.Subject, f.Signal = s.owner(), signalOf(s.signal)
	s.door.faults.Report(s.door.deps.Now(), f)
}

// owner is the service that a signal belongs to.
func (s *stream) owner() string { return [...]string{"assembly", "logs", "anomaly"}[s.signal] }

// destination tells how far the owner of the signal has come.
func (s *stream) destination() *ingestionv1.Destination {
	d := &ingestionv1.Destination{Name: s.owner(), Signal: signalOf(s.signal), Retries: s.pump.Stats().Retries}
	s.account.destination(d, 0)
	if apart, is := s.receiver.(several); is {
		for _, m := range apart.Known() {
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

// several is a receiver that leads to all processes of a role.
type several interface{ Known() []partition.Member }
