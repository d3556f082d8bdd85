package offline

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

// Analyze waits until the incidents reflect all telemetry. It must follow Send.
func Analyze(ctx context.Context, services Services, progress *Progress) error {
	defer progress.clear()

	diagnosis := diagnosisv1connect.NewDiagnosisServiceClient(services.Client, GatewayURL)
	start := time.Now()

	if err := services.StartAnalysis(ctx); err != nil {
		return fmt.Errorf("evaluate series: %w", err)
	}

	// reached is the latest position of the analysis in event time. It is zero until there is one.
	var reached time.Time

	isDone := func() (bool, error) {
		// A range without incidents returns only the progress.
		page, err := diagnosis.ListIncidents(ctx, connect.NewRequest(&diagnosisv1.ListIncidentsRequest{EndTime: timestamppb.New(time.Unix(1, 0))}))
		if err != nil {
			return false, err
		}

		if until := page.Msg.GetAnalyzedUntil(); until != nil {
			reached = until.AsTime()
			progress.analyzing(reached, time.Since(start))
		}
		return page.Msg.GetAnalyzedTime() != nil, nil
	}

	if err := wait(ctx, isDone, func() (int64, error) { return reached.UnixMilli(), nil }); err != nil {
		return fmt.Errorf("wait for analysis: %w", err)
	}
	return nil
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
