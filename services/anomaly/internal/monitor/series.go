package monitor

import (
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/id"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/joint"
	"github.com/triflow/triflow/services/anomaly/internal/track"
)

// series is the state that derivedSeries and streamSeries have in common.
type series struct {
	track.Track
	origin origin
}

// origin describes a series on demand, so that healthy series hold no labels.
type origin interface {
	// identify returns the key of a derived series, or the name, service and stream ID of a metric.
	identify() (key derive.Key, stream uint64)
	Describe() joint.Description
	// history implements track.History. It returns nil if the store cannot be read.
	history(after, until int64) []detect.Point
}

func (s *series) anomalyID(start int64) string {
	key, stream := s.origin.identify()
	return id.New(time.Unix(0, start), uint32(xxhash.Sum64String(fmt.Sprintf("%q%d", key, stream))))
}

// derivedSeries is a series computed from spans or logs.
type derivedSeries struct {
	series
	key       derive.Key
	monitor   *Monitor
	group     *group
	judged    int   // number of points
	updatedAt int64 // wall clock time of the last point
}

func (s *derivedSeries) identify() (derive.Key, uint64) { return s.key, 0 }

// Describe implements origin.
func (s *derivedSeries) Describe() joint.Description {
	return joint.Description{Labels: s.key.Labels(), Entities: &anomalyv1.Entities{ServiceId: s.key.Service}, Unit: s.key.Unit()}
}
