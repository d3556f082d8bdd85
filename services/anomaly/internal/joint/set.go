// Package joint aligns the metrics of each OTLP resource in event time and runs a multivariate
// detector on the resulting rows. Times are in Unix nanoseconds; now is wall clock time.
package joint

import (
	"slices"
	"time"

	"github.com/triflow/triflow/internal/fairshare"
	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/anomaly/multivariate"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	// maxWait is the wall clock time for which a row waits for the points of other series.
	maxWait = int64(5 * time.Second)
	// Rows do not wait while a Set buffers more than maxBuffered points.
	maxBuffered = 1 << 18
	// maxModels bounds the entities with a forest or an SVM. The others use the default method.
	maxModels = 256
)

// Series is a series of a resource. Its values must be comparable.
type Series interface {
	// ID is unique within the resource and stable over restarts.
	ID() uint64
	Name() string
	Describe() Description
}

// Description holds the properties of a Series that only an anomaly needs.
type Description struct {
	Labels, ResourceLabels map[string]string
	Entities               *anomalyv1.Entities
	Unit                   string
}

// entityKey identifies an entity.
type entityKey struct {
	Resource uint64
	Tenant   string
}

// Options configures a Set.
type Options struct {
	Method multivariate.Method
	// ResolveTimeout and TTL are the times without points after which an anomaly ends and an entity
	// is removed. Both are extended to three reporting intervals.
	ResolveTimeout, TTL time.Duration
	// Publish receives new and changed anomalies. It must not retain them or call the Set.
	Publish func(tenant string, a *anomalyv1.Anomaly)
}

// Set holds the entities of all tenants. The monitor's series limit bounds their number. It is not
// safe for concurrent use.
type Set struct {
	opts     Options
	entities map[entityKey]*entity
	models   *fairshare.Pool
	changed  []*entity // since the last Flush
	buffered int       // points
}

// New returns an empty Set.
func New(opts Options) *Set {
	return &Set{opts: opts, entities: map[entityKey]*entity{}, models: fairshare.New(maxModels)}
}

// Add buffers points of a series and retains the series. It ignores the points of rows that have been
// evaluated. Call Flush after the series of a request.
func (s *Set) Add[S Series](tenant string, resource uint64, series S, points []detect.Point, now int64) {
	e := s.entity(entityKey{resource, tenant}, now)

	i := e.findColumn(series.ID())
	if i < 0 {
		i = e.admit(series.ID(), series.Name())
	}
	if i < 0 {
		return
	}

	// The assignment allocates, so an equal series is kept.
	c := &e.columns[i]
	if c.series != Series(series) {
		c.series = series
	}

	for _, p := range points {
		if !e.rows.covers(p.At) && c.insert(point{p.At, p.Value}) {
			e.addBuffered(1)
		}
	}
}

// entity returns the entity with the given key and schedules it for Flush.
func (s *Set) entity(key entityKey, now int64) *entity {
	if n := len(s.changed); n > 0 && s.changed[n-1].key == key {
		return s.changed[n-1]
	}

	e := s.entities[key]
	if e == nil {
		e = &entity{set: s, key: key, createdAt: now}
		s.entities[key] = e
	}

	e.updatedAt = now
	if e.buffered == 0 {
		e.waitingSince = now
	}

	s.changed = append(s.changed, e)
	return e
}

// Flush evaluates the rows that the added samples have completed.
func (s *Set) Flush(now int64) {
	for _, e := range s.changed {
		e.flush(now)
	}

	s.changed = slices.Delete(s.changed, 0, len(s.changed))
}

// Delete removes the entities of a tenant without publishing their anomalies. It must follow Flush.
func (s *Set) Delete(tenant string) {
	for key, e := range s.entities {
		if key.Tenant != tenant {
			continue
		}

		s.buffered -= e.buffered
		e.releaseModel()
		delete(s.entities, key)
	}
}

// Maintain applies the timeouts. Call it every few seconds.
func (s *Set) Maintain(now int64) {
	for key, e := range s.entities {
		e.flush(now)
		if e.exceeds(now-e.updatedAt, s.opts.ResolveTimeout) {
			e.endAnomaly(e.rows.Last)
		}
		if e.buffered == 0 && e.exceeds(now-e.updatedAt, s.opts.TTL) {
			e.releaseModel()
			delete(s.entities, key)
		}
	}
}
