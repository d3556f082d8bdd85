package remediationcmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/proto/gen/triflow/remediation/v1/remediationv1connect"
)

// Notifications holds the notification commands.
type Notifications struct {
	List listReceiversCmd `cmd:"" default:"withargs" help:"List the receivers with their delivery status (default)."`
	Test testReceiversCmd `cmd:"" help:"Send a test notification to each receiver."`
}

type flags struct {
	cli.ClientFlags
	cli.OutputFlags
}

func (f flags) service() remediationv1connect.NotificationServiceClient {
	return remediationv1connect.NewNotificationServiceClient(f.AnalysisClient(), f.Server)
}

type listReceiversCmd struct{ flags }

// Run prints the receivers.
func (c listReceiversCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.service().ListReceivers(ctx, connect.NewRequest(new(remediationv1.ListReceiversRequest)))
	if err != nil {
		return fmt.Errorf("list receivers: %w", err)
	}

	text := formatReceivers(resp.Msg.GetReceivers())
	if ids := resp.Msg.GetUnroutedIncidentIds(); len(ids) > 0 {
		text += "\nNo receiver selects these incidents: " + cli.Join(", ", ids...) + "\n"
	}

	for _, r := range resp.Msg.GetReceivers() {
		for _, g := range r.GetUnmatchedGroups() {
			text += cli.SingleLine(fmt.Sprintf("%s has no incident for the alert %s in the group %s", r.GetName(), g.GetAlertName(), g.GetKey())) + "\n"
		}
	}

	return c.Write(out, resp.Msg, text)
}

type testReceiversCmd struct{ flags }

// Run prints the result for each receiver and returns an error if any failed.
func (c testReceiversCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.service().TestReceivers(ctx, connect.NewRequest(new(remediationv1.TestReceiversRequest)))
	if err != nil {
		return fmt.Errorf("test receivers: %w", err)
	}
	if err := c.Write(out, resp.Msg, formatReceivers(resp.Msg.GetReceivers())); err != nil {
		return err
	}

	for _, r := range resp.Msg.GetReceivers() {
		if r.GetError() != "" {
			return errors.New("the test notification did not reach every receiver")
		}
	}
	return nil
}

func formatReceivers(receivers []*remediationv1.Receiver) string {
	if len(receivers) == 0 {
		return "No receivers are configured.\n"
	}

	t := cli.Table{{"RECEIVER", "SELECTOR", "PENDING", "LAST SUCCESS", "STATUS"}}
	for _, r := range receivers {
		last := "-"
		status := "-"
		if at := r.GetLastSuccessTime(); at != nil {
			last = incidentreport.FormatTime(at)
			status = "ok"
		}
		if r.GetError() != "" {
			status = r.GetError()
		}
		t.Row(r.GetName(), r.GetSelector(), fmt.Sprint(r.GetPending()), last, status)
	}
	return t.Format("")
}
