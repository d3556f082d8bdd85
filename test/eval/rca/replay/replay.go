// Package replay sends cases to a triflow binary and reads the results from its REST API.
package replay

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/test/eval/rca/dataset"
	"github.com/triflow/triflow/test/eval/rca/grade"
	"github.com/triflow/triflow/test/harness/program"
)

const (
	pollInterval = 500 * time.Millisecond
	maxIncidents = "200" // the largest page
)

// Server is a running "triflow all" with the default configuration and a temporary data directory.
type Server struct {
	*program.Program
	GatewayURL string
	OTLPURL    string // OTLP/HTTP
	// exporting serializes cases, because the server analyzes a slow sender repeatedly.
	exporting sync.Mutex
}

// Start starts a server. The caller must call Stop.
func Start(ctx context.Context, binary string) (*Server, error) {
	const anyPort = "127.0.0.1:0"
	p, err := program.Start(binary, nil, "all", "--ingestion-grpc", anyPort, "--ingestion-http", anyPort, "--gateway-listen", anyPort, "--admin", anyPort)
	if err != nil {
		return nil, err
	}

	match, err := p.Match(ctx, regexp.MustCompile(`Home page +(\S+)[\s\S]*over gRPC, (\S+) over HTTP`))
	if err != nil {
		return nil, errors.Join(err, p.Stop())
	}
	return &Server{Program: p, GatewayURL: match[0], OTLPURL: match[1]}, nil
}

// Tenant is a client for one tenant, which isolates a case from the others on the same server.
type Tenant struct {
	Server *Server
	ID     string
}

func (t Tenant) export(ctx context.Context, requests []dataset.Request) error {
	t.Server.exporting.Lock()
	defer t.Server.exporting.Unlock()

	for _, r := range requests {
		if _, err := t.call(ctx, http.MethodPost, t.Server.OTLPURL+"/v1/"+r.Signal.String(), r.ContentType, r.Body); err != nil {
			return err
		}
	}
	return nil
}

// Send exports the requests at full speed and waits until their items are stored.
func (t Tenant) Send(ctx context.Context, requests []dataset.Request) error {
	if err := t.export(ctx, requests); err != nil {
		return err
	}
	type signal struct {
		Accepted uint64 `json:",string"`
		Outcomes struct {
			Received, Pending uint64 `json:",string"`
		}
	}
	return poll(ctx, "the items to be stored", func() (bool, error) {
		var ledger struct{ Signals []signal }
		err := t.get(ctx, "/api/v1/ingestion/ledger", nil, &ledger)
		return !slices.ContainsFunc(ledger.Signals, func(s signal) bool { return s.Outcomes.Received < s.Accepted || s.Outcomes.Pending > 0 }), err
	})
}

// publishDelay allows for the series derived from spans and logs, which are written to the metric
// store about every second.
const publishDelay = 3 * time.Second

// Incidents waits until the stored telemetry is analyzed and returns the incidents that are not chronic,
// latest first.
func (t Tenant) Incidents(ctx context.Context) (incidents []grade.Incident, err error) {
	stored := time.Now().Add(publishDelay)
	err = poll(ctx, "the analysis", func() (bool, error) {
		var page struct {
			Incidents     []grade.Incident
			AnalyzedTime  time.Time
			NextPageToken string
		}
		err := t.get(ctx, "/api/v1/incidents", url.Values{"page_size": {maxIncidents}}, &page)
		if page.NextPageToken != "" {
			return false, fmt.Errorf("more than %s incidents", maxIncidents)
		}

		incidents = slices.DeleteFunc(page.Incidents, func(i grade.Incident) bool { return i.Chronic })
		return page.AnalyzedTime.After(stored), err
	})
	return incidents, err
}

// Diagnose returns the causes of the symptoms in a time range.
func (t Tenant) Diagnose(ctx context.Context, start, end time.Time) ([]grade.Cause, error) {
	var response struct{ Diagnosis grade.Incident }
	err := t.get(ctx, "/api/v1/diagnosis", timeRange(start, end), &response)
	return response.Diagnosis.Causes, err
}

// Bundle returns the evidence bundle of an incident.
func (t Tenant) Bundle(ctx context.Context, incidentID string) ([]byte, error) {
	return t.fetch(ctx, "/api/v1/evidence", url.Values{"incident_id": {incidentID}})
}

// Evidence returns the snapshot of a time range. It has no checkpoint, so that an analysis detects the harm in its
// ledger again after a perturbation.
func (t Tenant) Evidence(ctx context.Context, start, end time.Time) (*evidence.Snapshot, error) {
	bundle, err := t.fetch(ctx, "/api/v1/evidence", timeRange(start, end))
	if err != nil {
		return nil, err
	}

	s, err := evidence.Read(bytes.NewReader(bundle))
	if err != nil {
		return nil, err
	}

	s.Checkpoint = nil
	return s, nil
}

func timeRange(start, end time.Time) url.Values {
	return url.Values{"start_time": {start.UTC().Format(time.RFC3339Nano)}, "end_time": {end.UTC().Format(time.RFC3339Nano)}}
}

func (t Tenant) get(ctx context.Context, path string, query url.Values, response any) error {
	body, err := t.fetch(ctx, path, query)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, response)
}

func (t Tenant) fetch(ctx context.Context, path string, query url.Values) ([]byte, error) {
	return t.call(ctx, http.MethodGet, t.Server.GatewayURL+path+"?"+query.Encode(), "application/json", nil)
}

// call returns the body of the response, and retries while the server is busy.
func (t Tenant) call(ctx context.Context, method, target, contentType string, body []byte) (response []byte, err error) {
	err = poll(ctx, target, func() (bool, error) {
		req, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(body))
		if err != nil {
			return false, err
		}
		req.Header.Set("Content-Type", contentType)
		req.Header.Set("X-Scope-OrgID", t.ID)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()

		response, err = io.ReadAll(resp.Body)
		switch resp.StatusCode {
		case http.StatusOK:
			return true, err
		case http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			return false, nil
		}
		return false, fmt.Errorf("%s %s: %s: %s", method, target, resp.Status, response)
	})
	return response, err
}

func poll(ctx context.Context, what string, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if err := program.Sleep(ctx, pollInterval); err != nil {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
	}
}
