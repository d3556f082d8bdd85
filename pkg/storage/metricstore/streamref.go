package metricstore

import (
	"context"
	"math"
	"time"
	"unique"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/codec/labelcodec"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/restore"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
	"github.com/triflow/triflow/pkg/tenant"
)

type (
	// Point is a stored point of an OTLP stream.
	Point = restore.Point
	// Sample is the value of an OTLP stream for one export interval.
	Sample = restore.Sample
	// Converter computes the increases and samples of an OTLP stream.
	Converter = restore.Converter
	// Continuity is the relation of a point to the previous one.
	Continuity = restore.Continuity
)

// The values of Continuity.
const Continued, First, Reset = restore.Continued, restore.First, restore.Reset

// StreamRef identifies and describes an OTLP stream of one tenant. It is immutable. It depends only
// on stored data, so it is the same whether the stream was written or listed.
type StreamRef struct {
	// ID is stable over restarts. It equals Stream.ID, except for federated distributions.
	ID uint64
	*translate.Descriptor
	// Resource is equal for streams with the same entities.
	Resource unique.Handle[entity.Resolved]
	Delta    bool // delta temporality

	// isOneSeries limits a read to the series of labels.
	isOneSeries bool
	labels      labels.Labels // of any of its series
}

// newStreamRef returns the stream of a series, or nil if its metric has no descriptor.
func (t *tenantStore) newStreamRef(ls labels.Labels, delta bool) *StreamRef {
	d, _ := t.descriptor(ls.Get(model.MetricNameLabel))
	if d.Kind == otlp.MetricNone {
		return nil
	}

	id, _ := ls.HashWithoutLabels(make([]byte, 0, 1024), d.BoundLabel())
	_, rest := d.Attributes(ls)
	return &StreamRef{ID: id, Descriptor: d, Resource: t.resolveResource(rest), Delta: delta, labels: ls}
}

// resolvedResource is an argument of resolveResource with its result.
type resolvedResource struct {
	labels   labels.Labels
	entities unique.Handle[entity.Resolved]
}

// resolveResource returns the entities for the labels of a resource and scope. It caches the last
// result, because the streams of a resource are written and restored together.
func (t *tenantStore) resolveResource(ls labels.Labels) unique.Handle[entity.Resolved] {
	if last := t.lastResource.Load(); last != nil && labels.Equal(last.labels, ls) {
		return last.entities
	}

	r := translate.Entities(ls)
	entities := unique.Make(entity.Resolved{Resource: r, ServiceID: r.Service.ID()})
	t.lastResource.Store(&resolvedResource{labels: ls, entities: entities})
	return entities
}

// IsGauge reports whether values are independent of earlier points.
func (r *StreamRef) IsGauge() bool { return r.Temporality(r.Delta) == translate.Instant }

// PointAttributes returns a new map with the attributes of the stream's points, as text.
func (r *StreamRef) PointAttributes() map[string]string { return translate.Lookup(r.Labels, r.labels) }

// ResourceAttributes returns a new map with the resource attributes that are stored with each
// series, as text. The others are only in target_info.
func (r *StreamRef) ResourceAttributes() map[string]string {
	_, rest := r.Attributes(r.labels)
	return translate.Lookup(r.ResourceLabels, rest)
}

// ResourceID returns a hash of the resource, and whether the resource has attributes other than the
// name, namespace and instance ID of its service.
func (r *StreamRef) ResourceID() (id uint64, hasInfo bool) { return translate.ResourceID(r.labels) }

// Scope returns the name of the instrumentation scope.
func (r *StreamRef) Scope() string { return r.labels.Get(translate.ScopeNameLabel) }

// AppendEncoded appends the argument of Store.DecodeStreamRef to b.
func (r *StreamRef) AppendEncoded(b []byte) []byte {
	return labelcodec.Append(codec.AppendBool(b, r.Delta), r.labels)
}

// DecodeStreamRef returns a stream of the context's tenant, or nil if its metric is no longer stored.
func (s *Store) DecodeStreamRef(ctx context.Context, encoded []byte) *StreamRef {
	r := codec.Reader{Buf: encoded}
	delta := r.Bool()
	ls := labelcodec.Read(&r)
	t := s.tenant(tenant.FromContext(ctx))
	if t == nil || r.Failed {
		return nil
	}
	return t.newStreamRef(ls, delta)
}

// ListStreams returns the streams that may have points in (start, end], in Unix milliseconds.
func (s *Store) ListStreams(ctx context.Context, start, end int64) (found []*StreamRef, err error) {
	q := StreamQuery{Start: start, End: end, Limit: math.MaxInt}
	err = s.selectStreams(ctx, &streamReader{StreamQuery: q}, func(r *streamReader) error {
		for _, stored := range r.streams {
			if ref := r.tenant.newStreamRef(stored.labels, stored.isDelta()); ref != nil {
				found = append(found, ref)
			}
		}
		return nil
	})
	return found, err
}

// ReadPoints returns the points of a stream in (start, end], in Unix milliseconds, oldest first. A
// cumulative stream also has a zero at each start time that was recent when it was written.
func (s *Store) ReadPoints(ctx context.Context, ref *StreamRef, start, end int64) (points []Point, err error) {
	q := StreamQuery{Start: start, End: end, Limit: 1, Matchers: ref.matchers(), Keep: func(id uint64) bool { return id == ref.ID }}
	err = s.selectStreams(ctx, &streamReader{StreamQuery: q}, func(r *streamReader) (err error) {
		if stored := r.streams[ref.ID]; stored != nil {
			points, err = r.readPoints(stored, start)
		}
		return err
	})
	return points, err
}

// ReadLatestPoints is like ReadPoints, but returns at most the latest n points. Its cost is low if
// end is close to the latest point.
func (s *Store) ReadLatestPoints(ctx context.Context, ref *StreamRef, start, end int64, n int) (points []Point, err error) {
	const growth = 8
	for length := time.Hour.Milliseconds(); ; length *= growth {
		from := max(start, end-length)
		if points, err = s.ReadPoints(ctx, ref, from, end); err != nil || len(points) >= n || from == start {
			return points[max(0, len(points)-n):], err
		}
	}
}

// Converter returns a new Converter for the points of the stream.
func (r *StreamRef) Converter() Converter { return Converter{Temporality: r.Temporality(r.Delta)} }

// Samples converts consecutive points of the stream, as Write does. It skips those that are not finite.
func (r *StreamRef) Samples(points []Point) []Sample {
	samples := make([]Sample, 0, len(points))
	converter := r.Converter()
	for _, p := range points {
		if !p.IsFinite() {
			continue
		}
		if s, ok := converter.Next(p); ok {
			samples = append(samples, s)
		}
	}
	return samples
}

// matchers selects the series of the stream, and of those that have additional labels.
func (r *StreamRef) matchers() (sets [][]*labels.Matcher) {
	var common []*labels.Matcher
	r.labels.Range(func(l labels.Label) {
		if l.Name != model.MetricNameLabel && l.Name != r.BoundLabel() {
			common = append(common, &labels.Matcher{Name: l.Name, Value: l.Value})
		}
	})
	names := []string{r.labels.Get(model.MetricNameLabel)}
	if r.IsDistribution() && !r.isOneSeries {
		names = []string{r.Family, r.Family + "_bucket", r.Family + "_count", r.Family + "_sum"}
	}

	for _, name := range names {
		sets = append(sets, append([]*labels.Matcher{{Name: model.MetricNameLabel, Value: name}}, common...))
	}
	return sets
}
