package assembly

import (
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/tree"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// maxExemplarSpans is the number of spans per trace, from the root, considered as exemplars.
const shownMax = 64

// RecordExemplars offers the spans and calls of a kept trace as exemplars. Spans other than server
// and consumer spans are numerous, so they are offered only if allKinds is set.
func (s *Recorder) showExemplars(t id.Trace, p *picture, allKinds bool) {
	exemplar := func(i int32) red.Exemplar {
		r := requestOf(p.entries[i].start, p.entries[i].end, 0, 0)
		return red.Exemplar{Trace: t, Span: p.entries[i].id, Duration: r.Duration, End: r.End}
	}
	answered := make([]int32, 0, shownMax)
	s.bookMu.Lock()
	defer s.bookMu.Unlock()
	first := p.tree.Order[:min(len(p.tree.Order), shownMax)]
	for _, i := range first {
		e, up := &p.entries[i], p.tree.Parent[i]
		receives := tree.Kind(e.kind).Receives()
		if receives || allKinds {
			s.book.Show(p.Service(i), p.view(i).BytesOf(e.name), e.kind, e.status, exemplar(i))
		}
		if !receives {
			continue
		}
		if up != tree.None && tree.Kind(p.entries[up].kind).Sends() {
			answered = append(answered, up)
			asynchronous := e.kind == otlp.KindConsumer || p.entries[up].kind == otlp.KindProducer
			s.book.ShowCall(red.Edge{Client: p.Service(up), Server: p.Service(i)}, red.ConnectionOf(red.Service, asynchronous), exemplar(up), exemplar(i))
		}
	}
	for _, i := range first {
		if e := &p.entries[i]; tree.Kind(e.kind).Sends() && !slices.Contains(answered, i) {
			server, kind := dependency(p, i)
			s.book.ShowCall(red.Edge{Client: p.Service(i), Server: server}, red.ConnectionOf(kind, e.kind == otlp.KindProducer), exemplar(i), exemplar(i))
		}
	}
}
