package incidentcmd

import (
	"context"
	"fmt"
	"io"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

// Alerts is the command that lists the alerts received from Alertmanager.
type Alerts struct {
	cli.ClientFlags
	cli.OutputFlags
}

// Run prints all alerts with their diagnoses.
func (c Alerts) Run(ctx context.Context, out io.Writer) error {
	client := diagnosisv1connect.NewAlertServiceClient(c.Client(), c.Server)
	req, all := new(diagnosisv1.ListAlertsRequest), new(diagnosisv1.ListAlertsResponse)
	for {
		resp, err := client.ListAlerts(ctx, connect.NewRequest(req))
		if err != nil {
			return fmt.Errorf("list alerts: %w", err)
		}
		all.Alerts = append(all.Alerts, resp.Msg.GetAlerts()...)
		if req.PageToken = resp.Msg.GetNextPageToken(); req.GetPageToken() == "" {
			return c.Write(out, all, formatAlerts(all.GetAlerts()))
		}
	}
}

func formatAlerts(alerts []*diagnosisv1.Alert) string {
	if len(alerts) == 0 {
		return "No alerts.\n"
	}
	t := cli.Table{{"START", "ALERT", "STATE", "ENTITY", "INCIDENT", "DIAGNOSIS"}}
	for _, a := range alerts {
		state, d := "firing", a.GetDiagnosis()
		if a.GetEndTime() != nil {
			state = "resolved"
		}
		t.Row(cli.FormatTime(a.GetStartTime()), a.GetName(), state, a.GetServiceId(), d.GetId(), d.GetTitle()+a.GetReason())
	}
	return t.Format("")
}
