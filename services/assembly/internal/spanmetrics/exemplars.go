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
func (rec *Recorder) RecordExemplars(t id.Trace, tv *model.TraceView, allKinds bool) {
	exemplar := func(i int32) red.Exemplar {
		r := newRequest(tv.Entries[i].Start, tv.Entries[i].End, 0, 0)
		return red.Exemplar{Trace: t, Span: tv.Entries[i].ID, Duration: r.Duration, End: r.End}
	}
	matched := make([]int32, 0, maxExemplarSpans)
	rec.mu.Lock()
	defer rec.mu.Unlock()
	first := tv.Tree.Order[:min(len(tv.Tree.Order), maxExemplarSpans)]
	for _, i := range first {
		e, parentIndex := &tv.Entries[i], tv.Tree.Parent[i]
		receives := tree.Kind(e.Kind).Receives()
		if receives || allKinds {
			rec.stats.OfferExemplar(tv.Service(i), tv.Request(i).BytesOf(e.Name), e.Kind, e.Status, exemplar(i))
		}
		if !receives {
			continue
		}
		if parentIndex != tree.None && tree.Kind(tv.Entries[parentIndex].Kind).Sends() {
			matched = append(matched, parentIndex)
			asynchronous := e.Kind == otlp.KindConsumer || tv.Entries[parentIndex].Kind == otlp.KindProducer
			rec.stats.OfferCallExemplar(red.Edge{Client: tv.Service(parentIndex), Server: tv.Service(i)}, red.ConnectionOf(red.Service, asynchronous), exemplar(parentIndex), exemplar(i))
		}
	}
	for _, i := range first {
		if e := &tv.Entries[i]; tree.Kind(e.Kind).Sends() && !slices.Contains(matched, i) {
			server, kind := dependency(tv, i)
			rec.stats.OfferCallExemplar(red.Edge{Client: tv.Service(i), Server: server}, red.ConnectionOf(kind, e.Kind == otlp.KindProducer), exemplar(i), exemplar(i))
		}
	}
}
