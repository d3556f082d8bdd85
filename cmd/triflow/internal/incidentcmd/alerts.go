package incidentcmd

import (
	"context"
	"io"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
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
	req := new(diagnosisv1.ListAlertsRequest)
	all, err := cli.AllPages(ctx, "alerts", client.ListAlerts, req, &req.PageToken)
	if err != nil {
		return err
	}
	return c.Write(out, all, formatAlerts(all.GetAlerts()))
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
		t.Row(incidentreport.FormatTime(a.GetStartTime()), a.GetName(), state, cli.ServiceLabel(a.GetServiceId()), d.GetId(), d.GetTitle()+a.GetReason())
	}

	sections := []string{t.Format("")}

	for _, a := range alerts {
		if a.GetEndTime() == nil && a.GetDifference() != nil {
			sections = append(sections, cli.SingleLine(a.GetName())+": "+formatDifference(a.GetDifference(), incidentreport.MessageFacts))
		}
	}

	return cli.Join("\n", sections...)
}
