package loadgen

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// Dimensions of the traffic that Varied generates.
const (
	VariedServices, VariedOperations, VariedUsers = 12, 5, 100_000
	// VariedBatchSpans is the number of spans that one call of Varied.Batch returns.
	VariedBatchSpans = variedBatchTraces * SpansPerTrace

	variedBatchTraces, variedInstances = 768, 3
)

// Varied generates traffic for storage benchmarks. Unlike those of a Request, its attribute values,
// durations and call graphs differ between traces, so they compress and match filters realistically.
// It is not safe for concurrent use.
type Varied struct {
	spans             [VariedServices][variedInstances][]byte
	span, event, text []byte
}

// VariedService returns the name of service n. Service 0 has the root spans.
func VariedService(n int) string {
	return [VariedServices]string{"frontend", "cart", "stock", "payment", "shipping", "mail", "search", "catalog", "pricing", "accounts", "reviews", "fraud"}[n]
}

// VariedOperation returns the name of operation n, which every service has.
func VariedOperation(n int) string {
	return [VariedOperations]string{"GET /items/{id}", "POST /orders/{id}", "GET /status/{id}", "PUT /items/{id}", "DELETE /orders/{id}"}[n]
}

// VariedTrace returns the ID of trace n. Traces are numbered from 0 in the order of their batches.
func VariedTrace(n uint64) [16]byte { return TraceAt(n, 0) }

// Batch returns the requests of batch n, one per service, with traces that start in [from, from+width).
// The same arguments yield the same requests.
func (v *Varied) Batch(n uint64, from time.Time, width time.Duration) (requests [][]byte) {
	rng := rand.New(rand.NewPCG(n, 1))
	for i := range uint64(variedBatchTraces) {
		v.trace(rng, n*variedBatchTraces+i, uint64(from.UnixNano()+rng.Int64N(int64(width))))
	}

	for service := range v.spans {
		var request []byte
		for instance, spans := range v.spans[service] {
			name := VariedService(service)
			var resource []byte
			for _, a := range resourceAttributes(name) {
				value := a.GetValue().GetStringValue()
				if a.GetKey() == "host.name" || a.GetKey() == "service.instance.id" {
					value += strconv.Itoa(instance)
				}

				resource = appendString(resource, 1, a.GetKey(), []byte(value))
			}

			scope := appendField(appendField(nil, 1, []byte("shop/"+name)), 2, []byte("1.4.2"))
			request = appendField(request, 1, appendField(appendField(nil, 1, resource), 2, append(appendField(nil, 1, scope), spans...)))
			v.spans[service][instance] = spans[:0]
		}

		requests = append(requests, request)
	}
	return requests
}

// trace adds a trace with a log-normal duration, whose median is 80 ms. In 2% of traces, the last
// span fails with status code 503. 20% of spans have an event.
func (v *Varied) trace(rng *rand.Rand, n, start uint64) {
	type node struct{ id, start, duration uint64 }
	var nodes [SpansPerTrace]node
	trace, user, fails := VariedTrace(n), fmt.Appendf(nil, "user-%08x", rng.IntN(VariedUsers)), rng.IntN(50) == 0
	order := strconv.AppendUint(nil, 1e9+n, 10)
	for i := range nodes {
		service, kind, self := 0, uint64(2), node{rng.Uint64() | 1, start, uint64(80e6 * math.Exp(rng.NormFloat64()))}
		b := appendField(v.span[:0], 1, trace[:])
		b = binary.BigEndian.AppendUint64(append(b, 2<<3|2, 8), self.id)
		if i > 0 {
			parent := nodes[rng.IntN(i)]
			service, self.start, self.duration = 1+rng.IntN(VariedServices-1), parent.start+rng.Uint64N(parent.duration/4+1), parent.duration/4+rng.Uint64N(parent.duration/2+1)
			b = binary.BigEndian.AppendUint64(append(b, 4<<3|2, 8), parent.id)
		}

		nodes[i] = self
		status := uint64(200)
		if fails && i == len(nodes)-1 {
			status = 503
		}

		b = append(appendField(b, 5, []byte(VariedOperation(rng.IntN(VariedOperations)))), 6<<3, byte(kind))
		b = binary.LittleEndian.AppendUint64(append(b, 7<<3|1), self.start)
		b = binary.LittleEndian.AppendUint64(append(b, 8<<3|1), self.start+self.duration)
		b = appendString(b, 9, "http.request.method", []byte("POST"))
		b = appendString(b, 9, "url.path", append(append(v.text[:0], "/orders/"...), order...))
		b = appendString(b, 9, "server.address", append(append(v.text[:0], VariedService(service)...), ".shop.svc"...))
		b = appendInt(b, "server.port", 8080)
		b = appendString(b, 9, "user.id", user)
		b = appendString(b, 9, "user_agent.original", []byte("Mozilla/5.0 (Linux; Android 16; Pixel 9) shop/5.12.0 Mobile Safari"))
		b = appendString(b, 9, "network.peer.address", v.numbered("10.0.3.", rng.IntN(256)))
		b = appendString(b, 9, "thread.name", v.numbered("worker-", rng.IntN(100)))
		b = appendInt(b, "http.response.status_code", status)
		b = appendInt(b, "http.response.body.size", rng.Uint64N(20_000))
		if rng.IntN(5) == 0 {
			v.event = appendField(binary.LittleEndian.AppendUint64(append(v.event[:0], 1<<3|1), self.start), 2, []byte("cache.miss"))
			v.event = appendString(v.event, 3, "cache.key", v.numbered("item:", rng.IntN(1e6)))
			b = appendField(b, 11, v.event)
		}
		if status != 200 {
			b = appendField(b, 15, append(appendField(nil, 2, []byte("upstream returned 503")), 3<<3, 2))
		}

		spans := &v.spans[service][rng.IntN(variedInstances)]
		v.span, *spans = b, appendField(*spans, 2, b)
	}
}

func (v *Varied) numbered(prefix string, n int) []byte {
	v.text = strconv.AppendInt(append(v.text[:0], prefix...), int64(n), 10)
	return v.text
}

func appendField(b []byte, field protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), value)
}

// appendString appends a KeyValue, which must be shorter than 128 bytes.
func appendString(b []byte, field byte, key string, value []byte) []byte {
	b = append(append(b, field<<3|2, byte(len(key)+len(value)+6), 1<<3|2, byte(len(key))), key...)
	return append(append(b, 2<<3|2, byte(len(value)+2), 1<<3|2, byte(len(value))), value...)
}

// appendInt appends an attribute to a span.
func appendInt(b []byte, key string, value uint64) []byte {
	size := protowire.SizeVarint(value)
	b = append(append(b, 9<<3|2, byte(len(key)+size+5), 1<<3|2, byte(len(key))), key...)
	return protowire.AppendVarint(append(b, 2<<3|2, byte(size+1), 3<<3), value)
}
