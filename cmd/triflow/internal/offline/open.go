package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/pkg/browser"

	"github.com/triflow/triflow/cmd/triflow/internal/backend"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const openMessage = `
Web UI: %[1]s%[2]s (works once)
CLI:    triflow incidents --server %[1]s --token-file %[3]s
MCP:    %[1]s/mcp, with the bearer token in that file
Press Ctrl-C to stop it and delete the temporary data.
`

const redirectPage = `<!doctype html>
<meta http-equiv="refresh" content="0; url=%[1]s">
<title>Triflow</title>
<a href="%[1]s">Open Triflow</a>
`

// OpenUI serves the web UI and the APIs until ctx is canceled, and opens a page in a browser. Clients need the
// one-time link or the token file that it prints to stderr.
func OpenUI(ctx context.Context, client *http.Client, page string, limitations Limitations, stderr io.Writer) error {
	// A text browser must not write to the result. Without any browser, the printed URL is sufficient.
	browser.Stdout = nil
	browser.Stderr = nil

	return openUI(ctx, client, page, limitations, stderr, func(path string) {
		// Some launchers return only when the browser exits, so this ends with the process at the latest.
		go func() { _ = browser.OpenFile(path) }()
	})
}

// openUI implements OpenUI. launch opens a file in a browser, and must not block.
func openUI(ctx context.Context, client *http.Client, page string, limitations Limitations, stderr io.Writer, launch func(path string)) (err error) {
	dir, err := os.MkdirTemp("", "triflow-open-")
	if err != nil {
		return fmt.Errorf("create the directory of the token: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	access := newAccess(page)

	tokenFile := filepath.Join(dir, "token")
	if err := os.WriteFile(tokenFile, []byte(access.token), 0o600); err != nil {
		return fmt.Errorf("write the token: %w", err)
	}

	return serveUI(ctx, access.handler(newProxy(client, limitations)), func(base string) error {
		// Every user can read the command line of the browser, so the browser gets its link in a private file.
		redirectFile := filepath.Join(dir, "open.html")
		if err := os.WriteFile(redirectFile, fmt.Appendf(nil, redirectPage, base+access.newLink()), 0o600); err != nil {
			return fmt.Errorf("write the link for the browser: %w", err)
		}

		fmt.Fprintf(stderr, openMessage, base, access.newLink(), tokenFile)
		launch(redirectFile)

		return nil
	})
}

// ResultPage returns the path of the list of incidents or, without any, of the services. Its query
// sets the time range of all pages.
func ResultPage(incidents []*diagnosisv1.Incident, r backend.Range) string {
	path := "/"
	if len(incidents) > 0 {
		path = "/incidents"
	}
	return fmt.Sprintf("%s?from=%s&to=%s", path, r.Start.UTC().Format(time.RFC3339), r.End.UTC().Format(time.RFC3339))
}
