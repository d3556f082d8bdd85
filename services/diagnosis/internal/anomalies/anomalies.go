// Package anomalies links incidents to the anomalies of single series.
package anomalies

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/eventtime"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// timeout limits how long the anomaly service can delay an incident.
	timeout  = 2 * time.Second
	pageSize = 1000
	// maxAnomalies limits the anomalies of an incident. Those with the highest scores are kept.
	maxAnomalies = 100
	// maxLead is how long before an incident an anomaly may begin and still be evidence.
	maxLead = 5 * time.Minute
)

// Client is the part of AnomalyService that this package uses.
type Client interface {
	ListAnomalies(context.Context, *anomalyv1.ListAnomaliesRequest, ...grpc.CallOption) (*anomalyv1.ListAnomaliesResponse, error)
}

// seriesNames has the series of the detector that corresponds to a symptom; see anomaly.proto.
var seriesNames = map[fact.Symptom]string{
	fact.Latency:     "service.latency.p90",
	fact.Errors:      "service.error.ratio",
	fact.SelfTime:    "service.self_time.p90",
	fact.OwnErrors:   "service.own_error.ratio",
	fact.TrafficUp:   "service.request.rate",
	fact.TrafficDown: "service.request.rate",
	fact.CallLatency: "edge.latency.p90",
	fact.CallErrors:  "edge.error.ratio",
	fact.Transit:     "edge.transit.p90",
	fact.PoolWait:    "edge.connect.p90",
}

// Refresh updates the anomalies of an incident of the context's tenant. It keeps those that the
// anomaly service has evicted, and changes nothing if it fails.
func Refresh(ctx context.Context, client Client, base *knowledge.Base, i *diagnosisv1.Incident) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	out, err := client.ListAnomalies(ctx, &anomalyv1.ListAnomaliesRequest{
		StartTime: i.GetStartTime(), EndTime: timestamppb.New(i.GetLastTime().AsTime().Add(eventtime.Step)), PageSize: pageSize, OmitLogTemplates: true,
	})
	if err != nil {
		return fmt.Errorf("list anomalies: %w", err)
	}

	services := base.WithAliases(i.GetServiceIds())
	byID := map[string]*anomalyv1.Anomaly{}
	for _, a := range slices.Concat(i.GetAnomalies(), out.GetAnomalies()) {
		if slices.Contains(services, a.GetServiceId()) {
			byID[a.GetId()] = a
		}
	}

	all := slices.SortedFunc(maps.Values(byID), compareScores)
	i.Anomalies = all[:min(len(all), maxAnomalies)]
	slices.SortFunc(i.GetAnomalies(), func(a, b *anomalyv1.Anomaly) int { return cmp.Compare(a.GetId(), b.GetId()) })
	return nil
}

// compareScores orders anomalies by score, highest first, and then by ID.
func compareScores(a, b *anomalyv1.Anomaly) int {
	if c := cmp.Compare(b.GetScore(), a.GetScore()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetId(), b.GetId())
}

// Link sets the anomaly of each piece of evidence for which the incident lists one. It adds a
// multivariate anomaly of a cause that began with the incident to its evidence.
func Link(i *diagnosisv1.Incident) {
	for _, c := range i.GetCauses() {
		for _, e := range c.GetEvidence() {
			for _, a := range i.GetAnomalies() {
				if describes(a, e) {
					e.Series = a
					break
				}
			}
		}

		for _, a := range i.GetAnomalies() {
			lead := i.GetStartTime().AsTime().Sub(a.GetStartTime().AsTime())
			if a.GetKind() == anomalyv1.AnomalyKind_ANOMALY_KIND_MULTIVARIATE && a.GetServiceId() == c.GetServiceId() && lead <= maxLead {
				c.Evidence = append(c.Evidence, &diagnosisv1.Evidence{
					Statement: a.GetDescription(), Series: a, Symptom: string(fact.Metric), Service: c.GetService(), ServiceId: c.GetServiceId(),
				})
				break // the other instances of the service would repeat it
			}
		}
	}
}

func describes(a *anomalyv1.Anomaly, e *diagnosisv1.Evidence) bool {
	if a.GetSeries().GetName() != seriesNames[fact.Symptom(e.GetSymptom())] {
		return false
	}

	service := e.GetEdge().GetServerId()
	if service == "" {
		service = e.GetServiceId()
	}

	labels := a.GetSeries().GetLabels()
	client := labels["client_id"]
	if client == "" {
		client = labels["client"]
	}
	return a.GetServiceId() == service && client == e.GetEdge().GetClientId()
}
