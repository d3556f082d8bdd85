package spanclass

import (
	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semconv"
)

// Instance returns a hash that distinguishes the replicas of a service. With B3 propagation, every
// replica that receives a call reports the same span ID. instance is entity.Resource.Instance; if
// it is empty, the address of the process or Zipkin's local endpoint is used. Instance reads the
// fields Raw, Keys and Resource of s.
func Instance(t *otlp.Traces, s *otlp.Span, instance string) uint32 {
	if instance != "" {
		return uint32(xxhash.Sum64String(instance))
	}

	text := make([]byte, 0, 128)
	for _, key := range [...]string{"host.ip", "k8s.pod.ip", "ip", "process.pid"} {
		v, _ := t.ResourceAttr(s.Resource, key)
		text = append(v.AppendText(text), 0)
	}

	for _, attribute := range [...]semconv.Attribute{semconv.LocalAddress, semconv.LocalPort} {
		for _, key := range attribute.Keys() {
			v, _ := t.SpanAttr(s, key)
			text = append(v.AppendText(text), 0)
		}
	}
	return uint32(xxhash.Sum64(text))
}
