// Package remediationcmd implements the plans, audit, playbook and notifications commands. Times
// are printed in UTC, and control characters are escaped.
package remediationcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Plans holds the plan commands. Without a subcommand, it lists plans.
type Plans struct {
	List    listCmd    `cmd:"" default:"withargs" help:"List remediation plans, latest first (default)."`
	Show    showCmd    `cmd:"" help:"Print the diff, blast radius, guards, verification and audit trail of a plan."`
	Approve approveCmd `cmd:"" help:"Review a plan and approve it for one execution."`
	Reject  rejectCmd  `cmd:"" help:"Reject a plan that has not started."`
	Stop    stopCmd    `cmd:"" help:"Stop all changes to targets, for all tenants."`
	Resume  resumeCmd  `cmd:"" help:"Allow changes to targets again."`
}

type listCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	Incident string `placeholder:"ID" help:"List only the plans of this incident."`
	State    string `enum:"all,planned,approved,executing,verifying,undoing,recovered,not_recovered,inconclusive,completed,failed,refused,rejected,expired,void" default:"all" help:"State of the plans: ${enum}."`
}

// CompleteID resolves a prefix of the incident ID.
func (c *listCmd) CompleteID(ctx context.Context) error {
	return c.CompleteIncidentID(ctx, &c.Incident)
}

// Run prints all matching plans, and a warning if remediation is stopped.
func (c listCmd) Run(ctx context.Context, k *kong.Context) error {
	state := remediationv1.RemediationState_value["REMEDIATION_STATE_"+strings.ToUpper(c.State)] // 0 matches all
	all, err := c.ListPlans(ctx, c.Incident, remediationv1.RemediationState(state))
	if err != nil {
		return err
	}

	resp, err := c.Remediation().GetStopSwitch(ctx, connect.NewRequest(new(remediationv1.GetStopSwitchRequest)))
	if err != nil {
		cli.Warn(k.Stderr, "get stop switch: "+err.Error())
	} else if s := resp.Msg.GetStopSwitch(); s.GetStopped() {
		cli.Warn(k.Stderr, cli.Join(": ", "remediation is stopped", s.GetReason()))
	}
	return c.Write(k.Stdout, all, FormatPlans(all))
}

// planArgs selects a gateway and a plan.
type planArgs struct {
	cli.ClientFlags
	cli.OutputFlags
	ID string `arg:"" help:"ID of the plan, or a unique prefix of it."`
}

// CompleteID resolves a prefix of the plan ID.
func (a *planArgs) CompleteID(ctx context.Context) error {
	return cli.CompleteID(&a.ID, func() ([]*remediationv1.Remediation, error) {
		all, err := a.ListPlans(ctx, "", remediationv1.RemediationState_REMEDIATION_STATE_UNSPECIFIED)
		return all.GetRemediations(), err
	})
}

func (a planArgs) get(ctx context.Context) (*remediationv1.GetRemediationResponse, error) {
	resp, err := a.Remediation().GetRemediation(ctx, connect.NewRequest(&remediationv1.GetRemediationRequest{Id: a.ID}))
	if err != nil {
		return nil, fmt.Errorf("get plan: %w", err)
	}
	return resp.Msg, nil
}

type showCmd struct{ planArgs }

// Run prints the plan.
func (c showCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.get(ctx)
	if err != nil {
		return err
	}
	return c.Write(out, resp, formatPlan(resp))
}

// decisionArgs holds the arguments that approve and reject share.
type decisionArgs struct {
	planArgs
	Approver string `env:"USER" help:"Name to record as unverified if the gateway does not require authentication."`
}

type approveCmd struct {
	decisionArgs
	PlanHash string   `env:"-" placeholder:"HASH" help:"Approve without a prompt if the plan has this hash, as printed by 'triflow plans show'."`
	Override []string `env:"-" placeholder:"GUARD" and:"override" help:"Failed guards to override for this plan. Requires --reason."`
	Reason   string   `env:"-" and:"override" help:"Reason for the override, to record in the audit log."`
}

// Run approves the plan with the hash that the user has reviewed.
func (c approveCmd) Run(ctx context.Context, k *kong.Context) (err error) {
	req := &remediationv1.ApproveRemediationRequest{
		Id: c.ID, PlanHash: c.PlanHash, Approver: c.Approver, OverrideGuards: c.Override, OverrideReason: c.Reason,
	}
	if c.PlanHash == "" {
		if req.PlanHash, err = c.review(ctx, k.Stderr); err != nil {
			return err
		}
	}

	resp, err := c.Remediation().ApproveRemediation(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("approve plan: %w", err)
	}
	return c.Write(k.Stdout, resp.Msg, "Plan approved. See its progress with: triflow plans show "+c.ID+"\n")
}

// review prints the plan, and returns its hash if the user confirms it on standard input.
func (c approveCmd) review(ctx context.Context, prompt io.Writer) (hash string, err error) {
	resp, err := c.get(ctx)
	if err != nil {
		return "", err
	}

	p := resp.GetRemediation()
	if p.GetState() != remediationv1.RemediationState_REMEDIATION_STATE_PLANNED || p.GetMode() == remediationv1.Mode_MODE_RECOMMEND {
		return "", fmt.Errorf("plan does not await approval: %s", cli.Join(": ", formatState(p), p.GetReason()))
	}
	fmt.Fprintf(prompt, "%s\nApprove and run this plan? [y/N] ", formatPlan(resp))
	if !confirmed(ctx, os.Stdin) {
		return "", errors.New("plan not approved: answer y, or pass --plan-hash")
	}
	return p.GetPlanHash(), nil
}

// confirmed reports whether the next line is "y" or "yes". A read from a terminal cannot be canceled,
// so after an interrupt it continues until the process exits.
func confirmed(ctx context.Context, in io.Reader) bool {
	answer := make(chan string, 1)
	go func() {
		lines := bufio.NewScanner(in)
		lines.Scan()
		answer <- strings.ToLower(strings.TrimSpace(lines.Text()))
	}()

	select {
	case a := <-answer:
		return a == "y" || a == "yes"
	case <-ctx.Done():
		return false
	}
}

type rejectCmd struct {
	decisionArgs
	Reason string `help:"Reason to record in the audit log."`
}

// Run rejects the plan.
func (c rejectCmd) Run(ctx context.Context, out io.Writer) error {
	req := &remediationv1.RejectRemediationRequest{Id: c.ID, Approver: c.Approver, Reason: c.Reason}
	resp, err := c.Remediation().RejectRemediation(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("reject plan: %w", err)
	}
	return c.Write(out, resp.Msg, "Plan rejected.\n")
}

// switchFlags holds the flags that stop and resume share.
type switchFlags struct {
	cli.ClientFlags
	cli.OutputFlags
	Reason string `help:"Reason to record in the audit log."`
	Author string `env:"USER" help:"Name to record if authentication is disabled."`
}

func (f switchFlags) update(ctx context.Context, out io.Writer, req *remediationv1.UpdateStopSwitchRequest, text string) error {
	req.Reason = f.Reason
	req.Author = f.Author

	resp, err := f.Remediation().UpdateStopSwitch(ctx, connect.NewRequest(req))
	if err != nil {
		return fmt.Errorf("update stop switch: %w", err)
	}
	return f.Write(out, resp.Msg, text)
}

type stopCmd struct{ switchFlags }

// Run sets the stop switch.
func (c stopCmd) Run(ctx context.Context, out io.Writer) error {
	return c.update(ctx, out, &remediationv1.UpdateStopSwitchRequest{Stopped: proto.Bool(true)}, "Remediation stopped for all tenants.\n")
}

type resumeCmd struct{ switchFlags }

// Run clears the stop switch.
func (c resumeCmd) Run(ctx context.Context, out io.Writer) error {
	return c.update(ctx, out, &remediationv1.UpdateStopSwitchRequest{Stopped: proto.Bool(false)}, "Remediation resumed.\n")
}
