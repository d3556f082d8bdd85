package spanmetrics

import (
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/tree"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// maxExemplarSpans is the number of spans per trace, from the root, considered as exemplars.
const maxExemplarSpans = 64

// RecordExemplars offers the spans and calls of a kept trace as exemplars. Spans other than server
// and consumer spans are numerous, so they are offered only if allKinds is set.
func (s *Recorder) RecordExemplars(t id.Trace, p *model.TraceView, allKinds bool) {
	exemplar := func(i int32) red.Exemplar {
		r := newRequest(p.Entries[i].Start, p.Entries[i].End, 0, 0)
		return red.Exemplar{Trace: t, Span: p.Entries[i].ID, Duration: r.Duration, End: r.End}
	}
	answered := make([]int32, 0, maxExemplarSpans)
	s.mu.Lock()
	defer s.mu.Unlock()
	first := p.Tree.Order[:min(len(p.Tree.Order), maxExemplarSpans)]
	for _, i := range first {
		e, up := &p.Entries[i], p.Tree.Parent[i]
		receives := tree.Kind(e.Kind).Receives()
		if receives || allKinds {
			s.stats.Show(p.Service(i), p.Request(i).BytesOf(e.Name), e.Kind, e.Status, exemplar(i))
		}
		if !receives {
			continue
		}
		if up != tree.None && tree.Kind(p.Entries[up].Kind).Sends() {
			answered = append(answered, up)
			asynchronous := e.Kind == otlp.KindConsumer || p.Entries[up].Kind == otlp.KindProducer
			s.stats.ShowCall(red.Edge{Client: p.Service(up), Server: p.Service(i)}, red.ConnectionOf(red.Service, asynchronous), exemplar(up), exemplar(i))
		}
	}
	for _, i := range first {
		if e := &p.Entries[i]; tree.Kind(e.Kind).Sends() && !slices.Contains(answered, i) {
			server, kind := dependency(p, i)
			s.stats.ShowCall(red.Edge{Client: p.Service(i), Server: server}, red.ConnectionOf(kind, e.Kind == otlp.KindProducer), exemplar(i), exemplar(i))
		}
	}
}
