package router

import (
	"fmt"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/partition"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
)

// reportPushError records that the consuming service did not accept a batch.
func (s *Stream) reportPushError(b handoff.Batch, err error) {
	f := fault.Finding{
		Class: ingestionv1.FaultClass_FAULT_CLASS_CRASH, Kind: fault.Unreachable, Text: fmt.Sprintf("failed to deliver batch: %v", err),
	}
	if handoff.IsPermanent(err) {
		f = fault.Finding{
			Class: ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, Kind: fault.Rejected, Items: uint64(b.Items),
			Tenant: b.Tenant, Text: fmt.Sprintf("batch rejected permanently: %v", err),
		}
	}
	s.report(f)
}

// remoteConsumer is a consumer in another process. It reports delivery errors asynchronously.
type remoteConsumer interface {
	OnFault(func(handoff.Fault))
}

func (s *Stream) reportRemoteFault(found handoff.Fault) {
	f := fault.Finding{Class: ingestionv1.FaultClass_FAULT_CLASS_OMISSION, Items: found.Items, Text: found.Message}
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
	case handoff.Rejected:
		f.Class, f.Kind = ingestionv1.FaultClass_FAULT_CLASS_RESPONSE, fault.Rejected
	}
	s.report(f)
}

// report attributes f to the consuming service and records it.
func (s *Stream) report(f fault.Finding) {
	f.Subject, f.Signal = s.ServiceName(), queue.ProtoSignal(s.Signal)
	s.opts.Faults.Report(s.opts.Now(), f)
}

// ServiceName returns the name of the service that consumes the signal.
func (s *Stream) ServiceName() string { return [...]string{"assembly", "logs", "anomaly"}[s.Signal] }

// Status returns the delivery progress of the consuming service.
func (s *Stream) Status() *ingestionv1.Destination {
	d := &ingestionv1.Destination{Name: s.ServiceName(), Signal: queue.ProtoSignal(s.Signal), Retries: s.dispatcher.Stats().Retries}
	s.ledger.fillStatus(d, 0)
	if partitioned, ok := s.consumer.(partitionedConsumer); ok {
		for _, m := range partitioned.Members() {
			e := &ingestionv1.Endpoint{
				Address: m.Address, Healthy: m.Healthy, InFlight: uint32(m.Pending), LastError: m.LastError,
				Partitions: uint32(m.Partitions), TotalPartitions: uint32(m.TotalPartitions),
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
type partitionedConsumer interface{ Members() []partition.Member }

// DispatchStats returns the counters of the consuming service's dispatcher.
func (s *Stream) DispatchStats() handoff.DispatcherStats { return s.dispatcher.Stats() }

// Partitioned reports whether the consuming service runs as remote instances, which Status lists.
func (s *Stream) Partitioned() bool {
	_, ok := s.consumer.(partitionedConsumer)
	return ok
}

// Pipelines returns the active pipelines by destination. The caller must not modify them.
func (s *Stream) Pipelines() map[string]*pipeline.Set { return s.history.sets() }

// Sent returns the totals dispatched for a tenant since startup, measured before any pipeline.
func (s *Stream) Sent(tenant string) (items, bytes uint64) {
	sent := s.sent.Peek(tenant)
	return sent.items.Load(), sent.bytes.Load()
}
