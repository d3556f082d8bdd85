package offline

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

// publishDelay allows for the series derived from spans and logs, which are written to the metric
// store about every second.
const publishDelay = 3 * time.Second

// The metrics of the diagnosis service that count its attempts to analyze a range, and those that failed.
const (
	analysesMetric = "triflow_diagnosis_analysis_duration_seconds"
	failuresMetric = "triflow_diagnosis_polls_failed_total"
)

// AwaitAnalysis waits until the incidents reflect all telemetry that is stored when it is called.
func AwaitAnalysis(ctx context.Context, client *http.Client, progress *Progress) error {
	defer progress.clear()

	diagnosis := diagnosisv1connect.NewDiagnosisServiceClient(client, GatewayURL)
	start := time.Now()

	isDone := func() (bool, error) {
		progress.analyzing(time.Since(start))

		page, err := diagnosis.ListIncidents(ctx, connect.NewRequest(&diagnosisv1.ListIncidentsRequest{PageSize: 1}))
		if err != nil {
			return false, err
		}
		return page.Msg.GetAnalyzedTime().AsTime().After(start.Add(publishDelay)), nil
	}

	if err := wait(ctx, isDone, func() (int64, error) { return CompletedAnalyses(ctx, client) }); err != nil {
		return fmt.Errorf("wait for analysis: %w", err)
	}
	return nil
}

// CompletedAnalyses returns the number of time ranges that diagnosis has analyzed. The analyzed time does not
// show such progress, because it advances only after the last range of a replay.
func CompletedAnalyses(ctx context.Context, client *http.Client) (int64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, GatewayURL+"/metrics", http.NoBody)
	if err != nil {
		return 0, err
	}

	resp, err := client.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("get metrics: %s", resp.Status)
	}

	parser := expfmt.NewTextParser(model.UTF8Validation)

	families, err := parser.TextToMetricFamilies(resp.Body)
	if err != nil {
		return 0, fmt.Errorf("parse metrics: %w", err)
	}

	var completed int64
	for _, m := range families[analysesMetric].GetMetric() {
		completed += int64(m.GetHistogram().GetSampleCount())
	}

	for _, m := range families[failuresMetric].GetMetric() {
		completed -= int64(m.GetCounter().GetValue())
	}
	return completed, nil
}

// Incidents returns all incidents with their evidence.
func Incidents(ctx context.Context, client diagnosisv1connect.DiagnosisServiceClient) ([]*diagnosisv1.Incident, error) {
	req := new(diagnosisv1.ListIncidentsRequest)
	all, err := cli.AllPages(ctx, "incidents", client.ListIncidents, req, &req.PageToken)
	if err != nil {
		return nil, err
	}

	for i, summary := range all.GetIncidents() {
		resp, err := client.GetIncident(ctx, connect.NewRequest(&diagnosisv1.GetIncidentRequest{Id: summary.GetId()}))
		if err != nil {
			return nil, fmt.Errorf("get incident: %w", err)
		}

		all.Incidents[i] = resp.Msg.GetIncident()
	}
	return all.GetIncidents(), nil
}
