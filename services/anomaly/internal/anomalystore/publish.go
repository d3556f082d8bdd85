package anomalystore

import (
	"fmt"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// ID returns the ID that Publish gives to an anomaly. It depends on the series, service and start.
func ID(a *anomalyv1.Anomaly) string {
	key := fmt.Sprintf("%q%q%q", a.GetServiceId(), a.GetSeries().GetName(), a.GetSeries().GetLabels())
	return id.New(a.GetStartTime().AsTime(), uint32(xxhash.Sum64String(key)))
}

// Publish stages a copy of a, completed as described in ReportAnomaliesRequest. It does not block on
// I/O.
func (s *Store) Publish(tenant string, a *anomalyv1.Anomaly) {
	a = proto.CloneOf(a)
	a.Id, a.Service = ID(a), entity.ServiceName(a.GetServiceId())
	if a.DetectTime == nil {
		a.DetectTime = a.GetStartTime()
	}
	if a.LastTime == nil {
		a.LastTime = a.GetDetectTime()
	}
	if a.EndDetectTime == nil {
		a.EndDetectTime = a.GetEndTime()
	}
	if a.Entities == nil {
		a.Entities = &anomalyv1.Entities{ServiceId: a.GetServiceId()}
	}
	if len(a.GetPeaks()) == 0 {
		a.Peaks = []*anomalyv1.Peak{{
			Time: a.GetDetectTime(), Score: a.GetScore(), Value: a.GetValue(),
			Confidence: a.GetConfidence(), Expected: a.GetExpected(), Scale: a.GetScale(),
		}}
	}
	s.Stage(tenant, a.GetId(), a)
}

// DeleteMatching stages the deletion of the anomalies that match a selector and are not in except.
func (s *Store) DeleteMatching(tenant string, selectors []*anomalyv1.AnomalySelector, except []*anomalyv1.Anomaly) error {
	if len(selectors) == 0 {
		return nil
	}
	if err := s.Flush(); err != nil { // List omits staged anomalies
		return err
	}

	kept := map[string]bool{}
	for _, a := range except {
		kept[ID(a)] = true
	}

	rows, _, err := s.List(tenant, "", s.limit, func(a *anomalyv1.Anomaly) bool {
		return !kept[a.GetId()] && matchesAnySelector(a, selectors)
	})
	for _, a := range rows {
		s.Stage(tenant, a.GetId(), nil)
	}
	return err
}

// matchesAnySelector reports whether a has the kind of a selector, and its service if it names one.
func matchesAnySelector(a *anomalyv1.Anomaly, selectors []*anomalyv1.AnomalySelector) bool {
	for _, s := range selectors {
		matchesService := s.GetServiceId() == "" || s.GetServiceId() == a.GetServiceId()
		if s.GetKind() == a.GetKind() && matchesService {
			return true
		}
	}
	return false
}
