package spancount

import (
	"cmp"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// Reasons why a span is not counted.
const (
	ReasonNoEndTime = "missing_end_time"
	ReasonFuture    = "future_timestamp"
)

// span holds the fields of a span that metrics depend on.
type span struct {
	op         *operation
	variant    *variant // may be nil
	id, parent id.Span
	// start and end are in Unix nanoseconds, with start <= end. Both are 0 if op.Unusable is set.
	start, end uint64
	weight     float64
	// linkTrace and linkSpan are the first link of a span that receives a message or calls a database.
	linkTrace uint64
	linkSpan  id.Span
	// message is spanclass.Class.Message.
	message uint32
	// isNew is set during the update in which the span arrives. It is not stored.
	isNew bool
	// counted is the result that has been added to the series.
	counted result
	// placed is the placement that has been added to the summaries.
	placed placement
}

// result is the part of a span's contribution that depends on other spans. Durations are in
// nanoseconds and are valid if the corresponding flag is set.
type result struct {
	edge                  *edge
	server, transit, self uint64
	flags                 uint16
}

const (
	isOwnError = 1 << iota
	isRoot
	hasSelf
	hasServer
	hasTransit
	// The next three flags occur only in the encoding.
	hasEdge
	hasWeight
	hasLink
	// isAuxiliary marks a consumer span that is not a request.
	isAuxiliary
	// isFailedCall marks a connection wait that also counts as the call that it prevented.
	isFailedCall
	// marksShift is the position of the span's spanclass.Marks.
	marksShift = iota
)

// These flags follow the three bits of the marks.
const (
	// failedWithoutStatus marks a request that failed although it has no error status.
	failedWithoutStatus = 1 << (marksShift + 3 + iota)
	// hasMessage occurs only in the encoding.
	hasMessage
	// endOfSpans takes the place of a span in the encoding. The postings of the trace follow it.
	endOfSpans
	// startOfPlacements also takes the place of a span. The variant and the placement of each span follow it.
	startOfPlacements = endOfSpans | 1
)

// isEmpty reports whether r counts nothing.
func (r *result) isEmpty() bool { return r.edge == nil && r.flags == 0 }

func (r *result) marks() spanclass.Marks {
	return spanclass.Marks(r.flags &^ failedWithoutStatus >> marksShift)
}

func (s *span) duration() uint64 { return s.end - s.start }

// sameAs reports whether s and o are copies of one span. Spans that are far apart in time come from a
// generator that repeats IDs.
func (s *span) sameAs(o *span) bool {
	if s.id != o.id || s.op.Identity != o.op.Identity {
		return false
	}
	return s.end == 0 || o.end == 0 || max(s.start, o.start) <= min(s.end, o.end)+uint64(eventtime.MaxLateness)
}

// supersedes reports whether s is more complete than its copy o. Ties are broken by content.
func (s *span) supersedes(o *span) bool {
	if c := cmp.Compare(s.end, o.end); c != 0 {
		return c > 0
	}
	if c := cmp.Compare(o.start, s.start); c != 0 {
		return c > 0
	}
	if c := cmp.Compare(s.op.Status, o.op.Status); c != 0 {
		return c > 0
	}
	if c := cmp.Compare(s.op.Outcome, o.op.Outcome); c != 0 {
		return c > 0
	}
	if c := cmp.Compare(s.op.Name, o.op.Name); c != 0 {
		return c > 0
	}
	return cmp.Less(s.weight, o.weight)
}

// operationFields holds the properties that many spans share. Labels are already limited, so a
// retraction goes to the series that was incremented.
type operationFields struct {
	Tenant, Service, Instance, Version, Name string
	// Resource has only the service if that has too many resources.
	Resource entity.Resource
	// TenantKey and ServiceKey are hashes. ServiceKey is distinct even if Service is the overflow value.
	TenantKey, ServiceKey uint64
	// Process is as in spanclass.Instance. Identity combines it with the service and the kind, and
	// distinguishes spans that share an ID.
	Process      uint32
	Identity     uint64
	Kind, Status uint8
	Role         spanclass.Role
	Messaging    spanclass.Operation
	Outcome      spanclass.Outcome
	PeerKind     spanclass.PeerKind
	// Peer is the dependency as the span names it, and PeerID is its node. PeerHost is PeerID without the
	// port, and is set only if that is known.
	Peer, PeerID, PeerHost string
	Purpose                spanclass.Purpose
	Canceled               bool
	Handling               spanclass.Handling
	LacksProtocol          bool `json:",omitempty"`
	IsBatch                bool `json:",omitempty"`
	// GraphQL is the result of spanclass.AppendGraphQL, or empty if the service has too many.
	GraphQL string `json:",omitempty"`
	// Replica is the result of entity.Resource.Replica, and Address the host and port of the peer.
	Replica, Address string `json:",omitempty"`
	// EmptyBatch marks a receive operation that returned no messages.
	EmptyBatch bool
	// Overflow is set if a label was replaced.
	Overflow bool
	// Unusable is the reason why the spans are not counted, if any.
	Unusable string
}

type operation struct {
	operationFields
	service, peer node
	// peerFact and hostFact are the keys of the facts about Peer and PeerHost.
	peerFact, hostFact uint64
	// childFact is the key of the fact about the children of the spans, and parentFact that about their parents.
	childFact, parentFact uint64
	// asynchronousFact is the key of the fact that the spans are jobs or start them.
	asynchronousFact uint64
	// stepKey is a hash of the fields that summaries use.
	stepKey  uint64
	hasRoute bool
	// duration belongs to the Extractor.
	duration movingMean
	// The remaining fields belong to the Counter.
	symbol symbol
	// series and failedSeries are indexed by marks. The latter are for the flag failedWithoutStatus.
	series, failedSeries [spanclass.LongRunning << 1]*operationSeries
	// learned is the last child that was learned, and hadParent the last period with a parent, plus one.
	learned   learnedChild
	hadParent uint64
	// inferred is the same operation with the kind that was last inferred for one of its spans, or nil.
	inferred *operation
}

func newOperation(f operationFields) *operation {
	subject := f.PeerID
	if f.PeerKind == spanclass.Endpoint {
		subject = f.Peer // all instances of a service share the addresses that they learn
	}

	host := f.PeerHost
	if host == "" {
		host = f.PeerID
	}

	return &operation{
		operationFields:  f,
		service:          newNode(f.Service, spanclass.NoPeer),
		peer:             newNode(f.PeerID, f.PeerKind),
		peerFact:         hash(f.ServiceKey, subject),
		hostFact:         hash(f.ServiceKey, host, "port"),
		childFact:        childFact(f.ServiceKey, f.Name, f.Kind),
		parentFact:       hash(f.ServiceKey, f.Name, spanKinds[f.Kind], "parent"),
		asynchronousFact: asynchronousFact(f.ServiceKey, f.Name, tree.Kind(f.Kind)),
		stepKey:          hash(f.ServiceKey, f.Service, f.Replica, f.Version, f.Name, f.PeerID, nodeKinds[f.PeerKind], f.Address),
		hasRoute:         hasRoute(f.Name),
	}
}

func childFact(service uint64, name string, kind uint8) uint64 {
	return hash(service, name, spanKinds[kind], "children")
}

func (o *operation) failed() bool    { return o.Outcome >= spanclass.Error }
func (o *operation) isRequest() bool { return tree.Kind(o.Kind).Receives() }

// lacksKind reports whether the kind is unspecified or internal, which is the default of SDKs.
func (o *operation) lacksKind() bool { return tree.Kind(o.Kind) <= tree.Internal }

// hasAddress reports whether the peer may be an instrumented service.
func (o *operation) hasAddress() bool {
	return o.PeerKind == spanclass.Endpoint || o.PeerKind == spanclass.Database
}

// sends reports whether the spans produce messages or make calls.
func (o *operation) sends() bool {
	return o.produces() || o.Role == spanclass.Call
}

// consumes reports whether the spans receive or process messages.
func (o *operation) consumes() bool {
	if o.Role == spanclass.Request {
		return o.Kind != otlp.KindServer
	}
	return o.Role == spanclass.Poll
}

// produces reports whether the spans create or send messages.
func (o *operation) produces() bool {
	return o.Kind == otlp.KindProducer || o.Messaging == spanclass.Send
}

// tenantKey is the hash from which all keys of a tenant are derived. The salt is secret, so one
// tenant cannot choose IDs that collide with those of another.
func tenantKey(salt, tenant string) uint64 { return hash(0, salt, tenant) }

func traceKey(tenant uint64, t id.Trace) uint64 {
	var buf [24]byte
	binary.LittleEndian.PutUint64(buf[:], tenant)
	copy(buf[8:], t[:])
	return xxhash.Sum64(buf[:])
}
