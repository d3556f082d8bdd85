// Package migrate converts the incidents of earlier formats. The incidents of unmarked data directories had no tenants, and
// go to the default tenant. See package migration for the guarantees.
package migrate

import (
	"context"
	"log/slog"
	"path/filepath"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/storage/migration"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Unmarked writes the incidents of dir to target. It omits the call graphs, which served only to continue the
// diagnosis of open incidents.
func Unmarked(_ context.Context, _ *slog.Logger, dir, target string) error {
	incidents, err := migration.ReadUnmarkedTable(filepath.Join(dir, "incidents"), func() *diagnosisv1.Incident { return new(diagnosisv1.Incident) })
	if err != nil {
		return err
	}

	records := map[string]*diagnosisv1.IncidentRecord{}

	for id, incident := range incidents {
		update(incident)
		records[id] = &diagnosisv1.IncidentRecord{Incident: incident, CreateTime: incident.GetStartTime()}
	}
	return migration.WriteTable(filepath.Join(target, "records"), records, nil)
}

// update sets the fields that later formats require. It resolves an open incident, because the current detectors do not
// track its anomalies. If the fault lasts, they open a new incident.
func update(incident *diagnosisv1.Incident) {
	if incident.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_OPEN {
		incident.State = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED
		incident.EndTime = incident.GetUpdateTime()
	}

	incident.LastTime = incident.GetEndTime()
	incident.Live = true
	incident.Restored = true // receivers are not notified of it

	for _, name := range incident.GetServices() {
		incident.ServiceIds = append(incident.ServiceIds, serviceID(name))
	}

	for _, a := range incident.GetAnomalies() {
		a.ServiceId = serviceID(a.GetService())
	}

	for _, c := range incident.GetCauses() {
		c.ServiceId = serviceID(c.GetService())
		c.Kind = migration.UpdateCauseKind(c.GetKind())
	}
}

func serviceID(name string) string { return entity.Service{Name: name}.ID() }
