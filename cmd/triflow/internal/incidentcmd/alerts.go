package incidentcmd

import (
	"context"
	"io"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/incidentview"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1/diagnosisv1connect"
)

// Alerts is the command that lists the alerts received from Alertmanager or Grafana.
type Alerts struct {
	cli.ClientFlags
	cli.OutputFlags

	Fingerprint string   `help:"Only the firings of the alert with this fingerprint. The JSON output then has their reports."`
	Name        string   `help:"Only alerts whose name contains this text."`
	Service     string   `help:"Only alerts about the entity with this name or ID."`
	Label       []string `placeholder:"NAME=VALUE" sep:"none" help:"Only alerts with this label. May be repeated."`
	Firing      bool     `help:"Only alerts that have not ended."`
}

// Run prints the alerts with their diagnoses.
func (c Alerts) Run(ctx context.Context, out io.Writer) error {
	client := diagnosisv1connect.NewAlertServiceClient(c.Client(), c.Server)

	req := &diagnosisv1.ListAlertsRequest{Fingerprint: c.Fingerprint, Name: c.Name, Service: c.Service, Labels: c.Label}
	if c.Firing {
		req.State = diagnosisv1.AlertState_ALERT_STATE_FIRING
	}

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

	t := cli.Table{{"START", "ALERT", "STATE", "ENTITY", "INCIDENT", "CAUSE"}}
	for _, a := range alerts {
		state, d := "firing", a.GetDiagnosis()
		if a.GetExpired() {
			state = "expired"
		} else if a.GetEndTime() != nil {
			state = "resolved"
		}

		cause := d.GetTitle() + a.GetReason()
		if view := incidentview.Of(d); len(view.GetCandidates()) > 0 {
			cause = incidentreport.DescribeCause(view)
		}

		t.Row(incidentreport.FormatTime(a.GetStartTime()), a.GetName(), state, cli.ServiceLabel(a.GetServiceId()), d.GetId(), cause)
	}

	sections := []string{t.Format("")}

	for _, a := range alerts {
		if a.GetEndTime() == nil && a.GetDifference() != nil {
			heading := cli.SingleLine(cli.Join(" for ", a.GetName(), cli.ServiceLabel(a.GetServiceId())))
			sections = append(sections, heading+": "+formatDifference(a.GetDifference(), incidentreport.MessageFacts))
		}
	}

	return cli.Join("\n", sections...)
}
