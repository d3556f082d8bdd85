package joint

import (
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// Snapshot is the state of one resource, in a form that encoding/gob accepts.
type Snapshot struct {
	Key               entityKey
	Columns           []savedColumn
	Rows              position
	Interval          int64
	Detector, Anomaly []byte
}

type savedColumn struct {
	ID       columnID
	Position position
	Points   []point
}

// Save returns the state of a resource, or nil if it has none.
func (s *Set) Save(tenant string, resource uint64) (*Snapshot, error) {
	e := s.entities[entityKey{resource, tenant}]
	if e == nil {
		return nil, nil
	}

	out := &Snapshot{Key: e.key, Rows: e.rows, Interval: e.interval, Columns: make([]savedColumn, 0, len(e.columns))}
	for i, c := range e.columns {
		out.Columns = append(out.Columns, savedColumn{e.ids[i], c.position, slices.Clone(c.pending())})
	}
	var detectorErr, anomalyErr error
	if e.detector != nil {
		e.detector.Grow(len(e.columns))
		out.Detector, detectorErr = e.detector.MarshalBinary()
	}

	out.Anomaly, anomalyErr = proto.Marshal(e.anomaly)
	return out, errors.Join(detectorErr, anomalyErr)
}

// Restore adds a saved resource. byID holds its restored series; the columns of other series
// become free.
func (s *Set) Restore(from *Snapshot, byID map[uint64]Series, now int64) error {
	if s.entities[from.Key] != nil {
		return nil
	}

	n := len(from.Columns)
	e := &entity{
		set: s, key: from.Key, rows: from.Rows, interval: from.Interval, updatedAt: now, waitingSince: now,
		columns: make([]column, n), ids: make([]columnID, n), assigned: n,
	}
	if err := e.decode(from); err != nil {
		e.releaseModel()
		return err
	}

	for i, c := range from.Columns {
		series := byID[c.ID.Series]
		e.ids[i], e.columns[i] = c.ID, column{position: c.Position, series: series, points: c.Points}
		if e.addBuffered(len(c.Points)); series == nil {
			e.release(i)
		}
	}

	_, e.mostPerName = e.mostFrequentName()
	s.entities[e.key] = e
	e.publish()
	return nil
}

func (e *entity) decode(from *Snapshot) error {
	if len(from.Detector) == 0 {
		return nil
	}
	e.createDetector()
	if err := e.detector.UnmarshalBinary(from.Detector); err != nil || len(from.Anomaly) == 0 {
		return err
	}

	e.anomaly = &anomalyv1.Anomaly{}
	return proto.Unmarshal(from.Anomaly, e.anomaly)
}
