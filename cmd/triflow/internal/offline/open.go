package offline

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/pkg/browser"

	"github.com/triflow/triflow/cmd/triflow/internal/backend"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// OpenUI serves the web UI until ctx is canceled, and opens a page of it in a browser.
func OpenUI(ctx context.Context, client *http.Client, page string, limitations Limitations, stderr io.Writer) error {
	// A text browser must not write to the result. Without any browser, the printed URL is sufficient.
	browser.Stdout = nil
	browser.Stderr = nil

	return serveUI(ctx, client, limitations, func(base string) {
		fmt.Fprintf(stderr, "\nWeb UI: %s%s\nPress Ctrl-C to stop it and delete the temporary data.\n", base, page)

		// Some launchers return only when the browser exits, so this ends with the process at the latest.
		go func() { _ = browser.OpenURL(base + page) }()
	})
}

// ResultPage returns the path of the most severe incident, or else that of the services. Its query
// sets the time range of all pages.
func ResultPage(incidents []*diagnosisv1.Incident, r backend.Range) string {
	var worst *diagnosisv1.Incident
	for _, i := range incidents {
		if worst == nil || i.GetSeverity() > worst.GetSeverity() {
			worst = i
		}
	}

	path := "/services"
	if worst != nil {
		path = "/incidents/" + url.PathEscape(worst.GetId())
	}
	return fmt.Sprintf("%s?from=%s&to=%s", path, r.Start.UTC().Format(time.RFC3339), r.End.UTC().Format(time.RFC3339))
}
