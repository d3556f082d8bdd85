package ingest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/logmining/novelty"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	newTemplateSeries = "log.template.records"
	newTemplateKind   = anomalyv1.AnomalyKind_ANOMALY_KIND_NEW_TEMPLATE
	// maxNewTemplates limits the new-template anomalies of a service to the latest ones.
	maxNewTemplates = 100
	// maxReportEntries is the limit of ReportAnomaliesRequest.anomalies, and also limits its selectors.
	maxReportEntries = 1000
)

// newTemplate is an anomalous first occurrence.
type newTemplate struct {
	id          drain.ID
	first       int64 // Unix nanoseconds
	severity    string
	probability float64
}

// reportNewTemplates replaces the new-template anomalies of each service for which they changed. This
// retracts a template that was merged into an older one.
func (t *Tenant) reportNewTemplates(ctx context.Context) error {
	t.reportMu.Lock()
	defer t.reportMu.Unlock()
	maps.Copy(t.unreported, t.findNewTemplates())
	maps.DeleteFunc(t.unreported, func(service string, found []newTemplate) bool { return slices.Equal(found, t.reported[service]) })

	for len(t.unreported) > 0 {
		in := t.nextReport()
		_, err := t.anomalies.ReportAnomalies(ctx, in)

		for _, replaced := range in.GetReplaced() {
			service := replaced.GetServiceId()

			if err != nil {
				// The call may have taken effect, so the next result must differ from this entry.
				t.reported[service] = []newTemplate{{}}
				continue
			}

			t.reported[service] = t.unreported[service]
			delete(t.unreported, service)
		}

		if err != nil {
			return fmt.Errorf("report new templates of %d services: %w", len(in.GetReplaced()), err)
		}
	}
	return nil
}

// nextReport returns a request for as many unreported services as fit, because each request makes the anomaly
// service read all anomalies of the tenant. The caller must hold reportMu.
func (t *Tenant) nextReport() *anomalyv1.ReportAnomaliesRequest {
	in := new(anomalyv1.ReportAnomaliesRequest)

	for service, found := range t.unreported {
		if len(in.GetReplaced()) == maxReportEntries || len(in.GetAnomalies())+len(found) > maxReportEntries {
			break
		}

		in.Replaced = append(in.Replaced, &anomalyv1.AnomalySelector{Kind: newTemplateKind, ServiceId: service})
		for _, n := range found {
			in.Anomalies = append(in.Anomalies, n.anomaly(service))
		}
	}
	return in
}

// findNewTemplates evaluates the services that have logged since the last call.
func (t *Tenant) findNewTemplates() map[string][]newTemplate {
	t.mu.Lock()
	defer t.mu.Unlock()

	found := map[string][]newTemplate{}
	for service, m := range t.catalog.miners {
		if !m.evaluated {
			found[service], m.evaluated = m.newTemplates(), true
		}
	}
	return found
}

func (m *miner) newTemplates() (found []newTemplate) {
	var templates []*drain.Template
	for t := range m.All {
		if t.ID != m.lineage.Table().Other {
			templates = append(templates, t)
		}
	}
	slices.SortFunc(templates, compareByFirstSeen)

	in := make([]novelty.Template, len(templates))
	for i, t := range templates {
		in[i] = novelty.Template{First: t.First, Warning: t.Severity >= severityWarn}
	}

	findings := novelty.Find(m.warmup, in)
	for _, f := range findings[max(0, len(findings)-maxNewTemplates):] {
		t := templates[f.Index]
		found = append(found, newTemplate{t.ID, t.First.UnixNano(), severityLabel(t.Severity), f.Probability})
	}
	return found
}

// compareByFirstSeen orders templates by the time of their first record and then by ID.
func compareByFirstSeen(a, b *drain.Template) int {
	if c := a.First.Compare(b.First); c != 0 {
		return c
	}
	return bytes.Compare(a.ID[:], b.ID[:])
}

// anomaly contains no log text. The anomaly service adds it to responses.
func (n newTemplate) anomaly(service string) *anomalyv1.Anomaly {
	labels := map[string]string{"service": entity.ServiceName(service), templateLabel: n.id.String(), "severity": n.severity}
	if labels["service"] != service {
		labels["service_id"] = service
	}

	first, score := timestamppb.New(time.Unix(0, n.first)), math.Sqrt2*math.Erfcinv(n.probability)
	return &anomalyv1.Anomaly{
		Kind: newTemplateKind, ServiceId: service, Series: &anomalyv1.Series{Name: newTemplateSeries, Labels: labels},
		Direction: anomalyv1.Direction_DIRECTION_UP, Unit: "{record}", Value: 1, Scale: 1 / score,
		Score: score, Confidence: 1 - n.probability, StartTime: first, EndTime: first,
	}
}
