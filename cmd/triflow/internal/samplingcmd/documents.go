// Package samplingcmd implements the policies and documents commands.
package samplingcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/internal/textfile"
	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/proto/gen/triflow/sampling/v1/samplingv1connect"
)

func documentsClient(f cli.ClientFlags) samplingv1connect.DocumentServiceClient {
	return samplingv1connect.NewDocumentServiceClient(f.Client(), f.Server)
}

func samplingClient(f cli.ClientFlags) samplingv1connect.SamplingServiceClient {
	return samplingv1connect.NewSamplingServiceClient(f.Client(), f.Server)
}

// Documents manages the versioned configuration documents on a server.
type Documents struct {
	List     listDocumentsCmd    `cmd:"" default:"withargs" help:"List all documents, or the versions of one document (default)."`
	Get      getDocumentCmd      `cmd:"" help:"Print a document."`
	Put      putDocumentCmd      `cmd:"" help:"Upload a file as a new version of a document."`
	Diff     diffDocumentCmd     `cmd:"" help:"Compare two versions of a document."`
	Rollback rollbackDocumentCmd `cmd:"" help:"Restore an earlier version of a document."`
}

type listDocumentsCmd struct {
	cli.ClientFlags
	Name string `arg:"" optional:"" help:"Document whose versions to list, newest first."`
}

// Run prints one line per document or version.
func (c listDocumentsCmd) Run(ctx context.Context, out io.Writer) error {
	var list []*samplingv1.Document
	if c.Name == "" {
		resp, err := documentsClient(c.ClientFlags).ListDocuments(ctx, connect.NewRequest(&samplingv1.ListDocumentsRequest{}))
		if err != nil {
			return fmt.Errorf("list documents: %w", err)
		}

		list = resp.Msg.GetDocuments()
	} else {
		resp, err := documentsClient(c.ClientFlags).ListDocumentVersions(ctx, connect.NewRequest(&samplingv1.ListDocumentVersionsRequest{Name: c.Name}))
		if err != nil {
			return fmt.Errorf("list versions of %s: %w", c.Name, err)
		}

		list = resp.Msg.GetVersions()
	}

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tVERSION\tUPDATED\tAUTHOR\tCOMMENT")

	for _, d := range list {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", d.GetName(), d.GetVersion(), d.GetUpdateTime().AsTime().Format(time.DateTime), d.GetAuthor(), d.GetComment())
	}
	return w.Flush()
}

type getDocumentCmd struct {
	cli.ClientFlags
	Name    string `arg:"" help:"Name of the document."`
	Version uint64 `help:"Version to print. Defaults to the current version."`
}

// Run prints the document as it was submitted.
func (c getDocumentCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := documentsClient(c.ClientFlags).GetDocument(ctx, connect.NewRequest(&samplingv1.GetDocumentRequest{Name: c.Name, Version: c.Version}))
	if err != nil {
		return fmt.Errorf("get document %s: %w", c.Name, err)
	}

	_, err = io.WriteString(out, cmp.Or(resp.Msg.GetDocument().GetSource(), resp.Msg.GetDocument().GetContent()))
	return err
}

// updateFlags is shared by the commands that modify a document.
type updateFlags struct {
	cli.ClientFlags
	Author       string `env:"USER" help:"Author of the change."`
	Etag         string `help:"Fail unless the current version has this ETag."`
	AllowDropAll bool   `env:"-" help:"Accept active policies that drop every trace."`
}

// expectedEtag returns --etag if set, and otherwise the current ETag, which is empty for a new
// document.
func (f updateFlags) expectedEtag(ctx context.Context, name string) (string, error) {
	if f.Etag != "" {
		return f.Etag, nil
	}

	resp, err := documentsClient(f.ClientFlags).GetDocument(ctx, connect.NewRequest(&samplingv1.GetDocumentRequest{Name: name}))
	if connect.CodeOf(err) == connect.CodeNotFound {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("get document %s: %w", name, err)
	}
	return resp.Msg.GetDocument().GetEtag(), nil
}

// upload stores a file as a new version of a document.
func (f updateFlags) upload(ctx context.Context, name, path, comment string) (*samplingv1.Document, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}

	etag, err := f.expectedEtag(ctx, name)
	if err != nil {
		return nil, err
	}

	resp, err := documentsClient(f.ClientFlags).UpdateDocument(ctx, connect.NewRequest(&samplingv1.UpdateDocumentRequest{
		Name: name, Content: string(text), Etag: etag, Author: f.Author, Comment: comment, AllowDropAll: f.AllowDropAll,
	}))
	if err != nil {
		return nil, err
	}

	return resp.Msg.GetDocument(), nil
}

type putDocumentCmd struct {
	updateFlags
	Comment string `help:"Reason for the change."`
	Name    string `arg:"" help:"Name of the document."`
	File    string `arg:"" type:"existingfile" help:"File with the new content."`
}

// Run uploads the document and prints its new version number.
func (c putDocumentCmd) Run(ctx context.Context, out io.Writer) error {
	stored, err := c.upload(ctx, c.Name, c.File, c.Comment)
	if err != nil {
		return fmt.Errorf("put document %s: %w", c.Name, err)
	}

	_, err = fmt.Fprintf(out, "%s updated to version %d\n", c.Name, stored.GetVersion())
	return err
}

type diffDocumentCmd struct {
	cli.ClientFlags
	Name string `arg:"" help:"Name of the document."`
	From uint64 `help:"Old version. Defaults to the previous version."`
	To   uint64 `help:"New version. Defaults to the current version."`
}

// Run prints a unified diff.
func (c diffDocumentCmd) Run(ctx context.Context, out io.Writer) error {
	resp, err := documentsClient(c.ClientFlags).DiffDocument(ctx, connect.NewRequest(&samplingv1.DiffDocumentRequest{Name: c.Name, FromVersion: c.From, ToVersion: c.To}))
	if err != nil {
		return fmt.Errorf("compare versions of %s: %w", c.Name, err)
	}

	_, err = io.WriteString(out, resp.Msg.GetDiff())
	return err
}

type rollbackDocumentCmd struct {
	updateFlags
	Name    string `arg:"" help:"Name of the document."`
	Version uint64 `arg:"" help:"Version to restore."`
}

// Run saves the old content as a new version and prints its number.
func (c rollbackDocumentCmd) Run(ctx context.Context, out io.Writer) error {
	etag, err := c.expectedEtag(ctx, c.Name)
	if err != nil {
		return err
	}

	resp, err := documentsClient(c.ClientFlags).RollbackDocument(ctx, connect.NewRequest(&samplingv1.RollbackDocumentRequest{
		Name: c.Name, Version: c.Version, Etag: etag, Author: c.Author, AllowDropAll: c.AllowDropAll,
	}))
	if err != nil {
		return fmt.Errorf("roll back document %s: %w", c.Name, err)
	}

	_, err = fmt.Fprintf(out, "%s updated to version %d\n", c.Name, resp.Msg.GetDocument().GetVersion())
	return err
}

// applyPoliciesCmd activates policies on a server, or evaluates them in shadow mode.
type applyPoliciesCmd struct {
	updateFlags
	File    string `arg:"" type:"existingfile" help:"Policies in YAML or JSON."`
	Shadow  bool   `help:"Evaluate the policies on live traffic without affecting decisions. An empty policy set stops shadow evaluation."`
	Comment string `help:"Reason for the change."`
}

// Run uploads the policies, with their comments and layout.
func (c applyPoliciesCmd) Run(ctx context.Context, out io.Writer) error {
	set, err := readPolicies(c.File)
	if err != nil {
		return err
	}

	count := len(set.GetPolicies())
	now := time.Now()
	dropTime, dropsAll := policy.DropsAll(set, now)

	switch {
	case c.Shadow && count == 0:
		return c.stopShadow(ctx, out)
	case c.Shadow:
		if _, err := c.upload(ctx, "shadow", c.File, c.Comment); err != nil {
			return fmt.Errorf("apply shadow policies: %w", err)
		}

		_, err = fmt.Fprintf(out, "%d policies are in shadow mode: see %s/api/v1/sampling/trial\n", count, c.Server)
		return err
	case dropsAll && !c.AllowDropAll && dropTime.After(now):
		return fmt.Errorf("these policies would drop every trace after a policy expires at %s; add --allow-drop-all to apply them", dropTime.Format(time.RFC3339))
	case dropsAll && !c.AllowDropAll:
		return errors.New("these policies would drop every trace; add --allow-drop-all to apply them, or --shadow with an empty set to stop shadow evaluation")
	}

	if _, err := c.upload(ctx, "policies", c.File, c.Comment); err != nil {
		return fmt.Errorf("apply policies: %w", err)
	}

	active, err := samplingClient(c.ClientFlags).GetPolicySet(ctx, connect.NewRequest(&samplingv1.GetPolicySetRequest{}))
	if err != nil {
		return fmt.Errorf("get active policies: %w", err)
	}

	_, err = fmt.Fprintf(out, "%d policies are active, epoch %d\n", count, active.Msg.GetPolicySet().GetEpoch())
	return err
}

func (c applyPoliciesCmd) stopShadow(ctx context.Context, out io.Writer) error {
	if _, err := samplingClient(c.ClientFlags).UpdateShadow(ctx, connect.NewRequest(&samplingv1.UpdateShadowRequest{Author: c.Author})); err != nil {
		return fmt.Errorf("stop shadow evaluation: %w", err)
	}

	_, err := fmt.Fprintln(out, "shadow evaluation stopped")
	return err
}
