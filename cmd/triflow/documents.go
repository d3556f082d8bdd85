package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"connectrpc.com/connect"

	"github.com/triflow/triflow/pkg/security/certificate"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/proto/gen/triflow/sampling/v1/samplingv1connect"
)

// askTimeout bounds a call to a running Triflow.
const askTimeout = 10 * time.Second

// server is where a running Triflow is asked.
type server struct {
	Server    string `default:"http://127.0.0.1:8080" help:"Address of the gateway."`
	TokenFile string `type:"path" help:"File with the token to show, where the gateway wants one." placeholder:"FILE"`
	CAFile    string `name:"ca-file" type:"path" help:"Certificates, in PEM, of who may sign that of the gateway; those of the system by default." placeholder:"FILE"`
}

func (s server) client() *http.Client { return &http.Client{Timeout: askTimeout, Transport: s} }

// RoundTrip implements http.RoundTripper, with what the gateway wants to see.
func (s server) RoundTrip(r *http.Request) (*http.Response, error) {
	authorities, err := certificate.Authorities(os.ReadFile, s.CAFile)
	if err != nil {
		return nil, fmt.Errorf("ca-file: %w", err)
	}
	if s.TokenFile != "" {
		token, err := os.ReadFile(s.TokenFile)
		if err != nil {
			return nil, fmt.Errorf("token-file: %w", err)
		}
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	once := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, ForceAttemptHTTP2: true,
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: authorities},
	}
	return once.RoundTrip(r)
}

func (s server) documents() samplingv1connect.DocumentServiceClient {
	return samplingv1connect.NewDocumentServiceClient(s.client(), s.Server)
}

func (s server) sampling() samplingv1connect.SamplingServiceClient {
	return samplingv1connect.NewSamplingServiceClient(s.client(), s.Server)
}

// documentsCmd holds what can be done with the documents of a running Triflow.
type documentsCmd struct {
	List     listDocumentsCmd    `cmd:"" help:"List the documents, or the versions of one."`
	Get      getDocumentCmd      `cmd:"" help:"Print a document."`
	Put      putDocumentCmd      `cmd:"" help:"Write the next version of a document from a file."`
	Diff     diffDocumentCmd     `cmd:"" help:"Compare two versions of a document."`
	Rollback rollbackDocumentCmd `cmd:"" help:"Go back to an earlier version of a document."`
}

type listDocumentsCmd struct {
	server
	Name string `arg:"" optional:"" help:"List the versions of this one, newest first."`
}

// Run prints a line each.
func (c listDocumentsCmd) Run(ctx context.Context, out io.Writer) error {
	var list []*samplingv1.Document
	if c.Name == "" {
		got, err := c.documents().ListDocuments(ctx, connect.NewRequest(&samplingv1.ListDocumentsRequest{}))
		if err != nil {
			return fmt.Errorf("list documents: %w", err)
		}
		list = got.Msg.GetDocuments()
	} else {
		got, err := c.documents().ListDocumentVersions(ctx, connect.NewRequest(&samplingv1.ListDocumentVersionsRequest{Name: c.Name}))
		if err != nil {
			return fmt.Errorf("list versions of %s: %w", c.Name, err)
		}
		list = got.Msg.GetVersions()
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tVERSION\tWRITTEN\tBY\tWHY")
	for _, d := range list {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", d.GetName(), d.GetVersion(), d.GetUpdateTime().AsTime().Format(time.DateTime), d.GetAuthor(), d.GetComment())
	}
	return w.Flush()
}

type getDocumentCmd struct {
	server
	Name    string `arg:"" help:"Name of the document."`
	Version uint64 `help:"An earlier version in place of the current one."`
}

// Run prints the text as it is.
func (c getDocumentCmd) Run(ctx context.Context, out io.Writer) error {
	got, err := c.documents().GetDocument(ctx, connect.NewRequest(&samplingv1.GetDocumentRequest{Name: c.Name, Version: c.Version}))
	if err != nil {
		return fmt.Errorf("get document %s: %w", c.Name, err)
	}
	_, err = io.WriteString(out, got.Msg.GetDocument().GetContent())
	return err
}

// change says who changes what, and what they have seen.
type change struct {
	server
	Author string `env:"USER" help:"Who changes it."`
	Etag   string `help:"Refuse to overwrite any but this version; empty: the current one, whatever it is."`
}

// seen gives the etag of the version that may be overwritten; "" if there is none yet.
func (c change) seen(ctx context.Context, name string) (string, error) {
	if c.Etag != "" {
		return c.Etag, nil
	}
	got, err := c.documents().GetDocument(ctx, connect.NewRequest(&samplingv1.GetDocumentRequest{Name: name}))
	if connect.CodeOf(err) == connect.CodeNotFound {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("get document %s: %w", name, err)
	}
	return got.Msg.GetDocument().GetEtag(), nil
}

type putDocumentCmd struct {
	change
	Comment string `help:"Why."`
	Name    string `arg:"" help:"Name of the document."`
	File    string `arg:"" type:"existingfile" help:"Its new text."`
}

// Run tells the number of the new version.
func (c putDocumentCmd) Run(ctx context.Context, out io.Writer) error {
	text, err := os.ReadFile(c.File)
	if err != nil {
		return fmt.Errorf("put document %s: %w", c.Name, err)
	}
	etag, err := c.seen(ctx, c.Name)
	if err != nil {
		return err
	}
	got, err := c.documents().UpdateDocument(ctx, connect.NewRequest(&samplingv1.UpdateDocumentRequest{
		Name: c.Name, Content: string(text), Etag: etag, Author: c.Author, Comment: c.Comment,
	}))
	if err != nil {
		return fmt.Errorf("put document %s: %w", c.Name, err)
	}
	_, err = fmt.Fprintf(out, "%s is version %d now\n", c.Name, got.Msg.GetDocument().GetVersion())
	return err
}

type diffDocumentCmd struct {
	server
	Name string `arg:"" help:"Name of the document."`
	From uint64 `help:"Version to compare; the one before by default."`
	To   uint64 `help:"Version to compare it with; the current one by default."`
}

// Run prints a unified diff.
func (c diffDocumentCmd) Run(ctx context.Context, out io.Writer) error {
	got, err := c.documents().DiffDocument(ctx, connect.NewRequest(&samplingv1.DiffDocumentRequest{Name: c.Name, FromVersion: c.From, ToVersion: c.To}))
	if err != nil {
		return fmt.Errorf("compare versions of %s: %w", c.Name, err)
	}
	_, err = io.WriteString(out, got.Msg.GetDiff())
	return err
}

type rollbackDocumentCmd struct {
	change
	Name    string `arg:"" help:"Name of the document."`
	Version uint64 `arg:"" help:"Version whose text is wanted again."`
}

// Run tells the number of the new version.
func (c rollbackDocumentCmd) Run(ctx context.Context, out io.Writer) error {
	etag, err := c.seen(ctx, c.Name)
	if err != nil {
		return err
	}
	got, err := c.documents().RollbackDocument(ctx, connect.NewRequest(&samplingv1.RollbackDocumentRequest{
		Name: c.Name, Version: c.Version, Etag: etag, Author: c.Author,
	}))
	if err != nil {
		return fmt.Errorf("roll back document %s: %w", c.Name, err)
	}
	_, err = fmt.Fprintf(out, "%s is version %d now\n", c.Name, got.Msg.GetDocument().GetVersion())
	return err
}

// applyPoliciesCmd makes policies binding, or has them tried.
type applyPoliciesCmd struct {
	server
	File    string `arg:"" type:"existingfile" help:"Policies in YAML or JSON."`
	Trial   bool   `help:"Judge live traces by them beside those in force, and decide nothing; without any, the trial ends."`
	Author  string `env:"USER" help:"Who changes them."`
	Comment string `help:"Why."`
}

// Run tells the epoch that has begun.
func (c applyPoliciesCmd) Run(ctx context.Context, out io.Writer) error {
	set, _, err := readPolicies(c.File)
	if err != nil {
		return err
	}
	if len(set.GetPolicies()) == 0 && !c.Trial {
		return errors.New("no policies: every trace would be dropped; to end a trial add --trial")
	}
	if c.Trial {
		if _, err := c.sampling().UpdateTrial(ctx, connect.NewRequest(&samplingv1.UpdateTrialRequest{PolicySet: set, Author: c.Author, Comment: c.Comment})); err != nil {
			return fmt.Errorf("try policies: %w", err)
		}
		if len(set.GetPolicies()) == 0 {
			_, err = fmt.Fprintln(out, "no policies are on trial any more")
			return err
		}
		_, err = fmt.Fprintf(out, "%d policies are on trial: see %s/api/v1/sampling/trial\n", len(set.GetPolicies()), c.Server)
		return err
	}
	was, err := c.sampling().GetPolicySet(ctx, connect.NewRequest(&samplingv1.GetPolicySetRequest{}))
	if err != nil {
		return fmt.Errorf("read policies in force: %w", err)
	}
	got, err := c.sampling().UpdatePolicySet(ctx, connect.NewRequest(&samplingv1.UpdatePolicySetRequest{
		PolicySet: set, Etag: was.Msg.GetPolicySet().GetEtag(), Author: c.Author, Comment: c.Comment,
	}))
	if err != nil {
		return fmt.Errorf("apply policies: %w", err)
	}
	_, err = fmt.Fprintf(out, "%d policies are in force, epoch %d\n", len(set.GetPolicies()), got.Msg.GetPolicySet().GetEpoch())
	return err
}
