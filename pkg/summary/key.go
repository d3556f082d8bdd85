package summary

import (
	"github.com/triflow/triflow/pkg/storage/codec"
)

// Overflow replaces a value that exceeds a limit.
const Overflow = "(other)"

// Role is the type of work that a step does. The values of this and the following types are stored.
type Role uint8

// The roles.
const (
	// Internal includes a span that repeats a call which another span describes.
	Internal Role = iota
	// Request is the first span of a service for a request, message or job.
	Request
	Call
	// Send is a call that publishes a message.
	Send
	// Connect is a wait for a pooled or new connection.
	Connect
	Log
)

// Outcome is how a span ended, or the severity of a log record.
type Outcome uint8

// The outcomes, from the least severe.
const (
	OK Outcome = iota
	Canceled
	// Warning is also the outcome of a successful span that records an exception.
	Warning
	// Rejected means that the response blames the request, as HTTP 404 does.
	Rejected
	Failed
)

// Measure is what a row counts.
type Measure uint8

// The measures.
const (
	// SelfTime counts each span when it ends, with the time that no child covers. It also counts log records.
	SelfTime Measure = iota
	// Duration counts each span with the role Request again, with its whole duration.
	Duration
	// Stalled counts a span with at least StallTime of self time again, that long after its start.
	Stalled
	// Unfinished counts each trace that lacks a parent span, at the last span that has ended.
	Unfinished
	// Charged counts each entry once, with its duration. Its Step has the name and the path of the entry, and the peer
	// and the error of the span that is charged: the origin of its failure, or else the wait with most of its time.
	// Spans that end long after the entry have no part in that.
	Charged
	// Hanging counts a trace in which a request is still open HangTime after the last span has ended, with the step of
	// that span. It is counted at the end of that time, so spans that arrive afterward do not change it.
	Hanging
	// Delivery counts a message for each of its usual consumers, DeliveryTime after it was sent. It has the outcome OK
	// if that consumer had handled it by then, and otherwise Failed.
	Delivery
	// ImpliedCall counts a request whose parent span belongs to another service, but is no call. It has the step of that
	// parent, with the request as its Callee, and has no time. It has a Peer only if the parent has opened a connection.
	ImpliedCall
)

// Flags describe the position of a span in its trace.
type Flags uint8

// The flags.
const (
	// Entry marks a request that starts a trace or handles a message. It is set only for the measure Duration.
	Entry Flags = 1 << iota
	// Origin marks a span with an error that has no error below it.
	Origin
	// Waits marks a span whose duration says nothing about its health, such as a long poll.
	Waits
	// Background marks the spans of a job or a message handler, and a call that starts its trace.
	Background
	// Probe marks the spans that a service has for a health check.
	Probe
	// Kubernetes marks the log records of entity.Kubernetes. They are about their objects, and their sender is no entity.
	Kubernetes
)

// Peer is the target of a call, as the caller describes it.
type Peer struct {
	// ID is empty if the span names no target. Kind is a value of entity.Resource.Dependency.
	ID, Kind string
	// Address is a host with an optional port.
	Address string
}

// Message is an error message or a log line, with its credentials masked.
type Message struct {
	// Template is the result of AppendTemplate, or Overflow.
	Template string
	// Text is the original. It is set only for the first text of each template in 15 seconds.
	Text string
}

// Step holds the properties that a span or a log record has by itself.
type Step struct {
	// Service is the ID of the sender, and Replica the result of entity.Resource.Replica.
	Service, Replica, Version string
	// Name is a span name, or the ID of a mined log template.
	Name string
	// Detail is a statement without its literals, or a path without its identifiers.
	Detail string
	Peer   Peer
	// Status is the status code of an error, such as "503" or "UNAVAILABLE".
	Status string
	Message
}

// Callee is the span that handled a call or a message.
type Callee struct {
	Service, Request string
	// Replica is set only if the call has an IP address.
	Replica string
}

// Charge names who is responsible for a row of the measure Charged or Delivery.
type Charge struct {
	// Owner is the ID of a service or of a dependency. Client is the service that has called it, or is empty.
	Owner, Client string
}

// Key identifies a row.
type Key struct {
	Step
	// Request is the name of the request that the span belongs to, or empty if that span is missing.
	Request string
	Callee  Callee
	Charge  Charge
	Role    Role
	Outcome Outcome
	Measure Measure
	Flags   Flags
}

// textFields returns the strings of k in their stored order.
func (k *Key) textFields() []*string {
	all := []*string{
		&k.Service, &k.Replica, &k.Version, &k.Name, &k.Detail, &k.Peer.ID, &k.Peer.Kind, &k.Peer.Address,
		&k.Status, &k.Template, &k.Text, &k.Request, &k.Callee.Service, &k.Callee.Request, &k.Callee.Replica,
		&k.Charge.Owner, &k.Charge.Client,
	}

	if k.Measure < Charged {
		return all[:len(all)-2]
	}

	return all
}

func (k *Key) append(b []byte) []byte {
	b = append(b, byte(k.Role), byte(k.Outcome), byte(k.Measure), byte(k.Flags))
	for _, field := range k.textFields() {
		b = codec.AppendBytes(b, *field)
	}

	return b
}

// parseKey reverses Key.append. The strings of the result share the memory of encoded.
func parseKey(encoded string) (k Key, ok bool) {
	r := codec.Reader{Buf: []byte(encoded)}
	k.Role = Role(r.Byte())
	k.Outcome = Outcome(r.Byte())
	k.Measure = Measure(r.Byte())
	k.Flags = Flags(r.Byte())

	for _, field := range k.textFields() {
		length := len(r.Bytes())
		end := len(encoded) - len(r.Buf)
		*field = encoded[end-length : end]
	}

	return k, !r.Failed
}

// peekKey returns two fields of an encoded key, without parsing the others.
func peekKey(encoded []byte) (measure Measure, service []byte) {
	r := codec.Reader{Buf: encoded}
	r.Next(2) // the role and the outcome
	measure = Measure(r.Byte())
	r.Next(1) // the flags

	return measure, r.Bytes()
}

// overflow returns the key under which k is counted if its partition has too many keys.
func (k *Key) overflow() Key {
	return Key{
		Step:    Step{Service: k.Service, Name: Overflow},
		Request: Overflow, Role: k.Role, Outcome: k.Outcome, Measure: k.Measure, Flags: k.Flags,
	}
}
