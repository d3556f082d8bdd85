package monitor

import (
	"fmt"
	"maps"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/absence"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
)

// absenceConfidence is a convention: a timeout cannot distinguish a failure from a planned shutdown.
const absenceConfidence = 0.9

func entityKey(e *anomalyv1.Entities) absence.Key {
	return absence.Key{
		Instance: e.GetInstance(), Host: e.GetHost(), Cluster: e.GetCluster(),
		Namespace: e.GetNamespace(), Pod: e.GetPod(), Container: e.GetContainer(),
	}
}

// publishAbsences stages the absences of g that have begun, changed or ended.
func (m *Monitor) publishAbsences(g *group, now int64) {
	previous := g.absences
	g.absences = map[string]absence.Absence{}
	processed := now - int64(m.current.Backlogs[metrics])
	for _, a := range g.presence.Check(g.marks.Lead, processed, m.watermarks.OutageEnd) {
		message := absenceMessage(g.Service, a)
		id := anomalystore.ID(message)
		if previous[id] != a {
			m.opts.Anomalies.Publish(g.Tenant, message)
		}
		delete(previous, id)
		delete(m.restored, anomalyKey{g.Tenant, id})
		if a.End == 0 {
			g.absences[id] = a
		}
	}

	// Late points have arrived for the others.
	for _, a := range previous {
		a.End = max(a.Detect, g.marks.Lead)
		m.opts.Anomalies.Publish(g.Tenant, absenceMessage(g.Service, a))
	}
}

func absenceMessage(service string, a absence.Absence) *anomalyv1.Anomaly {
	e := a.Entity
	labels := map[string]string{
		"service.instance.id": e.Instance, "host.name": e.Host, "k8s.cluster.name": e.Cluster,
		"k8s.namespace.name": e.Namespace, "k8s.pod.name": e.Pod, "container.name": e.Container,
	}
	maps.DeleteFunc(labels, func(_, value string) bool { return value == "" })
	maps.Copy(labels, derive.Key{Service: service}.Labels())

	subject := a.Example
	if a.Metrics > 1 {
		subject = fmt.Sprintf("%d metrics, including %s,", a.Metrics, a.Example)
	}
	return &anomalyv1.Anomaly{
		Kind: anomalyv1.AnomalyKind_ANOMALY_KIND_ABSENCE, Direction: anomalyv1.Direction_DIRECTION_DOWN,
		Series: &anomalyv1.Series{Name: a.Example, Labels: labels}, ServiceId: service,
		Entities: &anomalyv1.Entities{
			ServiceId: service, Instance: e.Instance, Host: e.Host, Cluster: e.Cluster,
			Namespace: e.Namespace, Pod: e.Pod, Container: e.Container,
		},
		Score: detect.Threshold, Confidence: absenceConfidence, Expected: float64(a.Metrics), Unit: "{metric}",
		StartTime: timestamp(a.Start), DetectTime: timestamp(a.Detect), EndTime: timestamp(a.End),
		Description: fmt.Sprintf("%s stopped arriving (usual interval %v).", subject, a.Period.Round(time.Second)),
	}
}
