package incidentcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Rules holds the rule commands. Without a subcommand, it lists rules.
type Rules struct {
	List  listRulesCmd  `cmd:"" default:"withargs" help:"List the rules in order (default). The JSON output is a valid file for apply."`
	Apply applyRulesCmd `cmd:"" help:"Replace all rules with those of a file."`
}

type listRulesCmd struct {
	cli.ClientFlags
	cli.OutputFlags
}

// Run prints the rules.
func (c listRulesCmd) Run(ctx context.Context, k *kong.Context) error {
	resp, err := c.Diagnosis().GetRules(ctx, connect.NewRequest(new(diagnosisv1.GetRulesRequest)))
	if err != nil {
		return fmt.Errorf("get rules: %w", err)
	}

	cli.Warn(k.Stderr, resp.Msg.GetWarnings()...)

	return c.Write(k.Stdout, resp.Msg, formatRules(resp.Msg.GetRules()))
}

type applyRulesCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	File   string `arg:"" help:"YAML or JSON file, or - for standard input. If it has an etag, it replaces only that list."`
	DryRun bool   `env:"-" help:"Print the past incidents that the rules would have changed, and save nothing."`
}

// Run saves and prints the rules, or prints their preview.
func (c applyRulesCmd) Run(ctx context.Context, k *kong.Context) error {
	update := new(diagnosisv1.UpdateRulesRequest)

	err := cli.ReadFileOrStdin(c.File, func(r io.Reader) error {
		text, err := io.ReadAll(r)
		if err != nil {
			return err
		}

		update.Rules, update.Etag, err = rules.Parse(text)
		return err
	})
	if err != nil {
		return err
	}

	if c.DryRun {
		return c.preview(ctx, k, update.GetRules())
	}

	current, err := c.Diagnosis().GetRules(ctx, connect.NewRequest(new(diagnosisv1.GetRulesRequest)))
	if err != nil {
		return fmt.Errorf("get rules: %w", err)
	}

	update.Etag = cmp.Or(update.GetEtag(), current.Msg.GetEtag())

	resp, err := c.Diagnosis().UpdateRules(ctx, connect.NewRequest(update))
	if err != nil {
		return fmt.Errorf("update rules: %w", err)
	}

	cli.Warn(k.Stderr, resp.Msg.GetWarnings()...)

	return c.Write(k.Stdout, resp.Msg, formatRules(update.GetRules()))
}

func (c applyRulesCmd) preview(ctx context.Context, k *kong.Context, list rules.List) error {
	resp, err := c.Diagnosis().PreviewRules(ctx, connect.NewRequest(&diagnosisv1.PreviewRulesRequest{Rules: list}))
	if err != nil {
		return fmt.Errorf("preview rules: %w", err)
	}

	cli.Warn(k.Stderr, resp.Msg.GetWarnings()...)
	return c.Write(k.Stdout, resp.Msg, formatPreview(resp.Msg))
}

func formatRules(list rules.List) string {
	if len(list) == 0 {
		return "No rules.\n"
	}

	pattern := func(s string) string { return cmp.Or(s, "-") }

	t := cli.Table{{"RULE", "ENVIRONMENT", "NAMESPACE", "SERVICE", "ROUTE", "LOG", "IMPORTANCE", "TEAM"}}
	for i, r := range list {
		t.Row(strconv.Itoa(i+1), pattern(r.GetEnvironment()), pattern(r.GetNamespace()), pattern(r.GetService()), pattern(r.GetRoute()),
			cmp.Or(r.GetLog(), "-"), cmp.Or(r.GetImportance(), "-"), cmp.Or(r.GetTeam(), "-"))
	}
	return t.Format("")
}

func formatPreview(p *diagnosisv1.PreviewRulesResponse) string {
	count := fmt.Sprintf("The rules would have changed %d of %d past incidents. Nothing was saved.\n", len(p.GetEffects()), p.GetComparedIncidents())
	if len(p.GetEffects()) == 0 {
		return count
	}

	t := cli.Table{{"ID", "START", "TITLE", "CHANGE"}}
	for _, e := range p.GetEffects() {
		t.Row(e.GetIncidentId(), incidentreport.FormatTime(e.GetStartTime()), e.GetTitle(), e.GetDescription())
	}
	return t.Format("") + "\n" + count
}
