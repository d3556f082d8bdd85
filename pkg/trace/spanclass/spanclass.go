// Package spanclass classifies spans by the current and the deprecated OpenTelemetry semantic
// conventions. The span kind and status alone are not sufficient: a pool wait is a client span but
// not a call, a 404 response has an error status, and an aborted call may have none.
//
// All functions are safe for concurrent use and allocate only the strings that they return.
package spanclass

import (
	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/otlp"
)

// Role is the part that a span has in the communication between services.
type Role uint8

const (
	// Internal is any span without another role. It includes the phases of a call that has its own
	// span, and the creation and settlement of messages.
	Internal Role = iota
	// Request is the handling of an incoming call or message.
	Request
	// Call is an outgoing request, a query, or the sending of a message.
	Call
	// Connect is a wait for a pooled or new connection, including DNS and TLS. Such spans can nest.
	Connect
	// Poll is a client span that fetches messages from a broker.
	Poll
)

// Operation is the type of a messaging operation.
type Operation uint8

// Values of messaging.operation.type.
const (
	NoOperation Operation = iota
	Create
	Send
	Receive
	Process
	Settle
)

// Outcome is the result of a span.
type Outcome uint8

const (
	// OK means that nothing indicates an error.
	OK Outcome = iota
	// CallerError is a response that rejects the request itself, such as HTTP 404, gRPC
	// INVALID_ARGUMENT or a constraint violation. The callee is working.
	CallerError
	// Error is an error status or a response that reports a server error.
	Error
	// NoResponse is an HTTP call that ended without a response, with or without an error status. Mark
	// also gives it to a request that fails because it is Overdue.
	NoResponse
)

// Class describes a span. It aliases the request that contains the span.
type Class struct {
	Role      Role
	Operation Operation
	Outcome   Outcome
	Purpose   Purpose
	// Canceled reports that the caller stopped waiting. Mark decides whether that was a timeout.
	Canceled bool
	Handling Handling
	// LacksProtocol marks a server span or a call that describes neither a request nor a peer. Its kind is then the only
	// sign that the caller waits for a response. It also marks an internal span with the name of a job or of its start.
	LacksProtocol bool
	// IsBatch marks an internal span that does the work of the spans to which it links.
	IsBatch bool
	// HTTPStatus is the status code of the response, or 0.
	HTTPStatus uint16
	// Message is a hash of the ID of the message or job that a consumer span processes, or of the statement that a
	// call sends to a database. It is 0 if the span has neither.
	Message uint32
	// Peer is the target of a call or connection, or the source of a message.
	Peer Peer
	// Target is the statement of a query if IsQuery is set, and otherwise the URL path of a request, if any.
	Target []byte
	// Socket is the network address of a call whose Peer has none.
	Socket  []byte
	IsQuery bool
	// HasErrorText reports that an attribute describes an error, whatever the outcome is.
	HasErrorText bool
	// GRPCStatus is the status code of the response, or 0.
	GRPCStatus uint8
}

// Failed reports whether the span by itself is an error.
func (c *Class) Failed() bool { return c.Outcome >= Error }

// Classify returns the class of s, of which it uses Raw, Name, Parent, Kind, Status, Start, End and
// whether Events and Links are 0. It reads the attributes once, and not at all for ordinary internal spans.
func Classify(t *otlp.Traces, s *otlp.Span) (c Class) {
	switch {
	case s.Status == otlp.StatusOK:
		c.Handling = Handled
	case s.Status == otlp.StatusError, s.Events > 0 && isJob(s) && endsWithException(t, s):
		c.Outcome = Error
	}

	name := t.BytesOf(s.Name)
	switch {
	case s.Kind == otlp.KindServer, s.Kind == otlp.KindConsumer:
		c.Role = Request
	case IsConnect(s.Kind, name):
		c.Role = Connect
	case s.Kind == otlp.KindProducer, s.Kind == otlp.KindClient && !isCallPhase(name, c.Outcome):
		c.Role = Call
	default:
		if s.Kind == otlp.KindInternal {
			c.Role = roleInJob(name)
			c.LacksProtocol = c.Role != Internal
		}

		c.IsBatch = s.Links > 0 && isBatch(t, s)
		if c.Outcome == Error {
			c.Canceled = new(attributes).isCanceled(t, s, Error)
			c.Handling = errorHandling(t, s)
		}
		return c
	}

	var a attributes
	a.read(t, s)

	if s.Kind != otlp.KindServer {
		a.describePeer(&c.Peer)
	}

	if s.Kind == otlp.KindConsumer && a.messageID != nil {
		c.Message = uint32(xxhash.Sum64(a.messageID))
	}

	isClientCall := c.Role == Call && s.Kind == otlp.KindClient
	if isClientCall && a.statement != nil {
		c.Message = uint32(xxhash.Sum64(a.statement))
	}

	if isClientCall && !a.isRequest() && isGenericConnect(name) {
		c.Role = Connect
	}

	claimsCall := s.Kind == otlp.KindServer || isClientCall && c.Role == Call
	c.LacksProtocol = claimsCall && c.Peer.Kind == NoPeer && !a.isRequest() && a.httpStatus == 0

	if c.Peer.Kind == Queue && c.Role != Connect {
		c.Operation = a.messagingOperation(s.Kind)
		c.Role = messagingRole(c.Operation, s.Kind)
	}

	c.HTTPStatus = uint16(a.httpStatus)
	a.describeTarget(&c)

	switch {
	case s.Kind == otlp.KindServer:
		c.Outcome = a.serverOutcome(t, s, c.Outcome)
	case s.Kind == otlp.KindClient && c.Role != Connect:
		c.Outcome = a.clientOutcome(t, s, c.Outcome)
	}

	if c.Failed() {
		c.Handling = MaybeHandled // even with the status OK
	}

	switch {
	case s.Kind != otlp.KindClient:
	case a.proxyEffect == proxyUnrouted:
		c.Handling = Unrouted
	case c.Outcome == Error && a.httpStatus == 0 && errorHandling(t, s).mayBeExpected():
		c.Handling = Expected
	case c.Outcome == CallerError && a.isDenied():
		c.Handling = Denied
	}

	duration := s.End - min(s.Start, s.End)
	c.Purpose = a.purpose(&c, name, duration)
	if c.Peer.Kind == Database && c.Outcome == Error && a.isRefusedHandshake(name, t.StatusMessageBytes(s)) {
		c.Purpose = Handshake
	}

	expired := c.Purpose == Stream && a.grpcStatus == grpcDeadlineExceeded && duration >= minStreamLifetime
	c.Canceled = expired || a.isCanceled(t, s, c.Outcome)

	// The client span of a proxy also stands for the request that it forwards.
	isDisconnected := a.proxyEffect == proxyDisconnected

	switch {
	case !c.Canceled, s.Kind != otlp.KindServer && !isDisconnected:
	case duration >= maxWait && a.lacksHTTPResponse():
		c.Handling = Overdue
	case isDisconnected:
		c.Handling = Disconnected
	}

	return c
}

// messagingOperation parses the operation type, or else the name. The span kind provides the default.
func (a *attributes) messagingOperation(kind uint8) Operation {
	text := a.operationType
	if text == nil {
		text = a.operationName
	}

	switch string(text) {
	case "create":
		return Create
	case "send", "publish":
		return Send
	case "receive", "poll":
		return Receive
	case "process", "deliver":
		return Process
	case "settle", "ack", "nack", "commit":
		return Settle
	}
	if kind == otlp.KindConsumer {
		return Process
	}
	return Send
}

func messagingRole(op Operation, kind uint8) Role {
	switch {
	case op == Create, op == Settle:
		return Internal
	case op == Process, kind == otlp.KindConsumer:
		return Request
	case op == Receive:
		return Poll
	}
	return Call
}
