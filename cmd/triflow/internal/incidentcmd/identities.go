package incidentcmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Identities holds the commands for the identity table. Without a subcommand, it prints the table.
type Identities struct {
	List       listIdentitiesCmd `cmd:"" default:"withargs" help:"Print the entities and the stored links (default)."`
	Alias      aliasCmd          `cmd:"" help:"Declare that the first entity is the same thing as the second."`
	Dependency dependencyCmd     `cmd:"" help:"Declare that the first entity uses the second."`
	Unlink     unlinkCmd         `cmd:"" help:"Remove a declared or learned link."`
}

type listIdentitiesCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	End time.Time `env:"-" placeholder:"TIME" help:"End of the 15 minutes that are read (RFC 3339 or now-2h). Defaults to the end of the data."`
}

// Run prints the table.
func (c listIdentitiesCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().ListIdentities(ctx, connect.NewRequest(&diagnosisv1.ListIdentitiesRequest{EndTime: cli.TimestampOrNil(c.End)}))
	if err != nil {
		return fmt.Errorf("list identities: %w", err)
	}

	return c.Write(out, resp.Msg, cli.Join("\n", formatIdentities(resp.Msg.GetIdentities()), formatLinks(resp.Msg.GetLinks()...)))
}

func formatIdentities(all []*diagnosisv1.Identity) string {
	if len(all) == 0 {
		return "No entities.\n"
	}

	var b strings.Builder

	for _, e := range all {
		var t cli.Table

		t.Field("Replicas:", strings.Join(e.GetReplicas(), ", "))
		t.Field("Aliases:", formatRelations(e.GetAliases())...)
		t.Field("Uses:", formatRelations(e.GetDependencies())...)

		b.WriteString(cli.SingleLine(e.GetName()) + "\n" + t.Format("  "))
	}

	return b.String()
}

func formatRelations(all []*diagnosisv1.Relation) (lines []string) {
	for _, r := range all {
		lines = append(lines, cli.ServiceLabel(r.GetName())+". "+r.GetEvidence())
	}

	return lines
}

func formatLinks(links ...*diagnosisv1.IdentityLink) string {
	if len(links) == 0 {
		return ""
	}

	t := cli.Table{{"LINK", "FROM", "KIND", "TO", "EVIDENCE"}}

	for _, l := range links {
		kind := strings.ToLower(strings.TrimPrefix(l.GetKind().String(), "IDENTITY_LINK_KIND_"))
		t.Row(l.GetId(), l.GetFrom(), kind, l.GetTo(), l.GetEvidence())
	}

	return t.Format("")
}

type linkArguments struct {
	cli.ClientFlags
	cli.OutputFlags
	From string `arg:"" help:"Name or ID of the first entity."`
	To   string `arg:"" help:"Name or ID of the second entity."`
	authorFlag
	unknownFlag
}

func (c linkArguments) create(ctx context.Context, k *kong.Context, kind diagnosisv1.IdentityLinkKind) error {
	// Afterward, the table has both names.
	warnUnknownService(ctx, k.Stderr, c.ClientFlags, c.From)
	warnUnknownService(ctx, k.Stderr, c.ClientFlags, c.To)

	link := &diagnosisv1.IdentityLink{Kind: kind, From: c.From, To: c.To}

	resp, err := c.Diagnosis().CreateIdentityLink(ctx, connect.NewRequest(&diagnosisv1.CreateIdentityLinkRequest{
		Link: link, Author: c.Author, AllowUnknown: c.AllowUnknown,
	}))
	if err != nil {
		return fmt.Errorf("create identity link: %w", err)
	}

	return c.Write(k.Stdout, resp.Msg, formatLinks(resp.Msg.GetLink()))
}

type aliasCmd struct{ linkArguments }

// Run stores the alias and prints it.
func (c aliasCmd) Run(ctx context.Context, k *kong.Context) error {
	return c.create(ctx, k, diagnosisv1.IdentityLinkKind_IDENTITY_LINK_KIND_ALIAS)
}

type dependencyCmd struct{ linkArguments }

// Run stores the dependency and prints it.
func (c dependencyCmd) Run(ctx context.Context, k *kong.Context) error {
	return c.create(ctx, k, diagnosisv1.IdentityLinkKind_IDENTITY_LINK_KIND_DEPENDENCY)
}

type unlinkCmd struct {
	cli.ClientFlags
	cli.OutputFlags
	ID string `arg:"" help:"ID of the link."`
}

// Run removes the link.
func (c unlinkCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := c.Diagnosis().DeleteIdentityLink(ctx, connect.NewRequest(&diagnosisv1.DeleteIdentityLinkRequest{Id: c.ID}))
	if err != nil {
		return fmt.Errorf("delete identity link: %w", err)
	}

	return c.Write(out, resp.Msg, "The link was removed.\n")
}
