// Package client sends a case to a server and reads the results from its REST API.
package client

import (
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/eval/rca/grade"
	"github.com/triflow/triflow/test/harness/replay"
)

const maxIncidents = "200" // the largest page

// Analyze exports the requests at once and waits for their analysis. It returns the incidents that are
// not chronic, latest first.
func Analyze(server *replay.Server, requests []dataset.Request) ([]grade.Incident, error) {
	for _, r := range requests {
		if err := server.Export("/v1/"+r.Signal.String(), r.ContentType, r.Body); err != nil {
			return nil, err
		}
	}
	if err := server.AwaitAnalysis(); err != nil {
		return nil, err
	}

	var page struct {
		Incidents     []grade.Incident
		NextPageToken string
	}
	if err := server.GetJSON("/api/v1/incidents", url.Values{"page_size": {maxIncidents}}, &page); err != nil {
		return nil, err
	}
	if page.NextPageToken != "" {
		return nil, fmt.Errorf("more than %s incidents", maxIncidents)
	}
	return slices.DeleteFunc(page.Incidents, func(i grade.Incident) bool { return i.Chronic }), nil
}

// Diagnose returns the causes of the symptoms in a time range.
func Diagnose(server *replay.Server, start, end time.Time) ([]grade.Cause, error) {
	var response struct{ Diagnosis grade.Incident }

	err := server.GetJSON("/api/v1/diagnosis", timeRange(start, end), &response)
	return response.Diagnosis.Causes, err
}

// Bundle returns the evidence bundle of an incident.
func Bundle(server *replay.Server, incidentID string) ([]byte, error) {
	return server.Get("/api/v1/evidence", url.Values{"incident_id": {incidentID}})
}

func timeRange(start, end time.Time) url.Values {
	return url.Values{"start_time": {start.UTC().Format(time.RFC3339Nano)}, "end_time": {end.UTC().Format(time.RFC3339Nano)}}
}
