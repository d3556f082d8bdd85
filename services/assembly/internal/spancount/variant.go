package spancount

import (
	"cmp"
	"net/netip"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/statement"
	"github.com/triflow/triflow/services/assembly/internal/spantext"
)

const (
	// maxStatements is per service, and maxPaths per span name.
	maxStatements = 1000
	maxPaths      = 50
	// maxDetailBytes limits a normalized statement.
	maxDetailBytes = 300
	// cachedShapes is the number of statements whose shapes are remembered.
	cachedShapes = 4096
)

// variantFields holds what summaries know about a span in addition to its operation.
type variantFields struct {
	// Tenant lets Counter.Erase find the variant in the journal.
	Tenant  string `json:",omitempty"`
	Detail  string `json:",omitempty"`
	IsQuery bool   `json:",omitempty"`
	// Socket is the address of a call whose peer is not named by its host.
	Socket  string          `json:",omitempty"`
	Status  string          `json:",omitempty"`
	Message summary.Message `json:",omitzero"`
}

// variant is shared by spans. Most spans have none.
type variant struct {
	variantFields
	key uint64
	// symbol belongs to the Counter.
	symbol symbol
}

func newVariant(f variantFields) *variant {
	key := hash(0, f.Detail, strconv.FormatBool(f.IsQuery), f.Socket, f.Status, f.Message.Template, f.Message.Text)
	return &variant{variantFields: f, key: key}
}

// variantKey holds hashes. It is valid for one period.
type variantKey struct{ operation, period, detail, socket uint64 }

// variantTable interns variants and limits their number.
type variantTable struct {
	limiter  limiter
	messages summary.Messages
	byKey    cache[variantKey, variant]
	byFields cache[variantFields, variant]
	// statements holds normalized statements by their tenant and shape.
	statements cache[uint64, string]
	shapes     [cachedShapes]struct{ statement, shape uint64 }
	buffer     []byte
}

func (t *variantTable) expire() {
	t.byKey = cache[variantKey, variant]{}
	t.byFields.expire()
	t.statements.expire()
}

// get returns the variant of a span, or nil.
func (t *variantTable) get(view *otlp.Traces, in *otlp.Span, class *spanclass.Class, s *span) *variant {
	v := t.ofTarget(class, s)

	status := class.ErrorStatus()

	hasError := class.Outcome != spanclass.OK || in.Status == otlp.StatusError || class.HasErrorText
	if !hasError && status == "" && !spantext.HasException(view, in) {
		return v
	}

	f := v.fields()
	f.Tenant = s.op.Tenant
	f.Status = status
	t.buffer = spantext.Error(t.buffer, view, in)
	f.Message = t.messages.Get(s.op.childFact, s.end, t.buffer)

	return t.intern(f)
}

// fields allows v to be nil.
func (v *variant) fields() variantFields {
	if v == nil {
		return variantFields{}
	}

	return v.variantFields
}

// ofTarget returns the variant that a span has if it succeeds, or nil.
func (t *variantTable) ofTarget(class *spanclass.Class, s *span) *variant {
	key := variantKey{operation: s.op.childFact, period: s.end >> periodBits}

	switch {
	case len(class.Target) == 0:
	case class.IsQuery:
		key.detail = t.shapeOf(class.Target)
	case !s.op.hasRoute:
		t.buffer = spantext.AppendPath(t.buffer[:0], class.Target)
		key.detail = xxhash.Sum64(t.buffer)
	}

	if len(class.Socket) > 0 {
		key.socket = xxhash.Sum64(class.Socket)
	}
	if key.detail == 0 && key.socket == 0 {
		return nil
	}

	v := t.byKey.get(key)
	if v == nil {
		v = t.intern(t.describe(key, class, s))
		t.byKey.put(key, v)
	}

	return v
}

func (t *variantTable) shapeOf(text []byte) uint64 {
	sum := xxhash.Sum64(text)

	cached := &t.shapes[sum%cachedShapes]
	if cached.statement != sum {
		t.buffer = spantext.AppendShape(t.buffer[:0], text)
		cached.statement = sum
		cached.shape = xxhash.Sum64(t.buffer)
	}

	return cached.shape
}

func (t *variantTable) describe(key variantKey, class *spanclass.Class, s *span) variantFields {
	f := variantFields{Tenant: s.op.Tenant, IsQuery: class.IsQuery}

	if key.socket != 0 && t.limiter.admit(hash(s.op.ServiceKey, "sockets"), key.socket, s.end, maxDependencies) {
		f.Socket = truncate.Valid(string(class.Socket), maxLabelBytes)
	}

	switch {
	case key.detail == 0:
	case class.IsQuery && t.limiter.admit(s.op.ServiceKey, key.detail, s.end, maxStatements):
		f.Detail = t.normalize(combine(s.op.ServiceKey, key.detail), class)
	case !class.IsQuery && t.limiter.admit(key.operation, key.detail, s.end, maxPaths):
		f.Detail = string(spantext.AppendPath(nil, class.Target))
	default:
		f.Detail = summary.Overflow
	}

	return f
}

func (t *variantTable) normalize(key uint64, class *spanclass.Class) string {
	if text := t.statements.get(key); text != nil {
		return *text
	}

	text := truncate.Valid(statement.Normalize(string(class.Peer.System), string(class.Target)), maxDetailBytes)
	t.statements.put(key, &text)

	return text
}

func (t *variantTable) intern(f variantFields) *variant {
	v := t.byFields.get(f)
	if v == nil {
		v = newVariant(f)
		t.byFields.put(f, v)
	}

	return v
}

// hasRoute reports whether a span name describes the request, so that its path would add only identifiers.
// A route that ends with a wildcard is shared by different requests.
func hasRoute(name string) bool {
	return strings.Contains(name, "/") && !strings.HasSuffix(name, "*")
}

// addressOf returns the host and port of a peer, or "".
func addressOf(p *spanclass.Peer) string {
	host := strings.ToLower(string(p.Location))

	switch {
	case !p.IsHost:
		return ""
	case p.Port == 0:
		return host
	case strings.Contains(host, ":"):
		host = "[" + host + "]"
	}

	return host + ":" + strconv.Itoa(int(p.Port))
}

func isIPAddress(address string) bool {
	_, withPortErr := netip.ParseAddrPort(address)
	_, withoutPortErr := netip.ParseAddr(address)

	return withPortErr == nil || withoutPortErr == nil
}

// summaryStep returns the properties that s has by itself.
func (s *span) summaryStep() summary.Step {
	op, v := s.op, s.variant.fields()
	step := summary.Step{
		Service: op.Service, Replica: op.Replica, Version: op.Version, Name: summaryName(op.Name),
		Detail: v.Detail, Status: v.Status, Message: v.Message,
		Peer: summary.Peer{ID: op.PeerID, Address: cmp.Or(op.Address, v.Socket)},
	}

	switch {
	case op.PeerKind == spanclass.Queue:
		step.Peer.Kind = entity.Queue
	case op.PeerKind == spanclass.Database, v.IsQuery:
		step.Peer.Kind = entity.Database
	case step.Peer != summary.Peer{}:
		step.Peer.Kind = entity.External
	}

	return step
}

func summaryName(name string) string {
	if name == spanseries.Overflow {
		return summary.Overflow
	}

	return name
}
