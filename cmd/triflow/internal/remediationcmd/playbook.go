package remediationcmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/proto/gen/triflow/remediation/v1/remediationv1connect"
)

// Playbook holds the playbook commands.
type Playbook struct {
	List     listPlaybooksCmd `cmd:"" default:"withargs" help:"List the active playbooks of a server with their success rates (default)."`
	Validate validateCmd      `cmd:"" help:"Validate playbooks and print them in the order in which they are matched."`
	Test     testPlaybookCmd  `cmd:"" help:"Match playbooks against incident bundles, without a server and without running any step."`
	Schema   schemaCmd        `cmd:"" help:"Print the JSON Schema of playbook files."`
}

type listPlaybooksCmd struct {
	cli.ClientFlags
	cli.OutputFlags
}

// Run prints the playbooks, and the error of a rejected reload.
func (c listPlaybooksCmd) Run(ctx context.Context, out io.Writer) error {
	client := remediationv1connect.NewRemediationServiceClient(c.Client(), c.Server)
	resp, err := client.ListPlaybooks(ctx, connect.NewRequest(new(remediationv1.ListPlaybooksRequest)))
	if err != nil {
		return fmt.Errorf("list playbooks: %w", err)
	}
	var text strings.Builder
	w := newTable(&text, "PLAYBOOK\tMODE\tRECOVERED\tNOT RECOVERED\tINCONCLUSIVE\tFAILED\tSUCCESS RATE")

	for _, p := range resp.Msg.GetPlaybooks() {
		mode, rate := incidentreport.EnumWord(p.GetMode()), "-"
		if p.GetDemoted() {
			mode += " (now requires approval)"
		}
		if p.SuccessRate != nil {
			rate = fmt.Sprintf("%.0f%%", 100*p.GetSuccessRate())
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%d\t%s\n", p.GetName(), mode, p.GetRecovered(), p.GetNotRecovered(), p.GetInconclusive(), p.GetFailed(), rate)
	}

	_ = w.Flush() // writing to a strings.Builder cannot fail
	if e := resp.Msg.GetError(); e != "" {
		fmt.Fprintf(&text, "\nThe latest playbook files were rejected, so the previous playbooks remain active:\n%s\n", e)
	}
	return c.Write(out, resp.Msg, text.String())
}

type validateCmd struct {
	Path string `arg:"" optional:"" help:"YAML file or directory of playbooks. Omit it to print the built-in playbooks."`
}

// Run prints the enabled playbooks, or returns all errors.
func (c validateCmd) Run(out io.Writer) error {
	set, err := load(c.Path)
	if err != nil {
		return err
	}

	w := newTable(out, "PLAYBOOK\tMODE\tSOURCE\tDESCRIPTION")
	for _, p := range set.Playbooks() {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", p.Name, incidentreport.EnumWord(p.Mode), p.Source, cli.SingleLine(p.Description))
	}
	return w.Flush()
}

type schemaCmd struct{}

// Run prints the schema.
func (schemaCmd) Run(out io.Writer) error {
	_, err := io.WriteString(out, playbook.Schema())
	return err
}

func load(path string) (*playbook.Set, error) {
	files, err := playbook.Read(path)
	if err != nil {
		return nil, err
	}
	if path != "" && len(files) == 0 {
		return nil, fmt.Errorf("%s contains no .yaml or .yml files", path)
	}
	return playbook.Parse(files)
}

func newTable(out io.Writer, header string) *tabwriter.Writer {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, header)
	return w
}
