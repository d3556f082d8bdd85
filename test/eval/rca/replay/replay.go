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
	"time"

	"github.com/triflow/triflow/pkg/otlp/otlpfile"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/test/program"
)

const pollInterval = 250 * time.Millisecond

// Server is a running "triflow all" with the default configuration and a temporary data directory.
type Server struct {
	*program.Program
	// GatewayURL is the base URL of the REST API.
	GatewayURL string
	otlpURL    string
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
	return &Server{Program: p, GatewayURL: match[0], otlpURL: match[1]}, nil
}

// Tenant is a client for one tenant, which isolates a case from the others on the same server.
type Tenant struct {
	Server *Server
	ID     string
}

// Send exports the requests at full speed and waits until their items are stored.
func (t Tenant) Send(ctx context.Context, requests []otlpfile.Request) error {
	for _, r := range requests {
		if _, err := t.call(ctx, http.MethodPost, t.Server.otlpURL+"/v1/"+r.Signal.String(), "application/x-protobuf", r.Body); err != nil {
			return err
		}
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

// Evidence returns the snapshot of a time range.
func (t Tenant) Evidence(ctx context.Context, start, end time.Time) (*evidence.Snapshot, error) {
	bundle, err := t.call(ctx, http.MethodGet, t.Server.GatewayURL+"/api/v1/evidence?"+timeRange(start, end).Encode(), "application/json", nil)
	if err != nil {
		return nil, err
	}
	return evidence.Read(bytes.NewReader(bundle))
}

func timeRange(start, end time.Time) url.Values {
	return url.Values{"start_time": {start.UTC().Format(time.RFC3339Nano)}, "end_time": {end.UTC().Format(time.RFC3339Nano)}}
}

func (t Tenant) get(ctx context.Context, path string, query url.Values, response any) error {
	body, err := t.call(ctx, http.MethodGet, t.Server.GatewayURL+path+"?"+query.Encode(), "application/json", nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, response)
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
