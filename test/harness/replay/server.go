package replay

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

// The addresses of the services inside the process.
const (
	gatewayURL = "http://localhost:8080"
	otlpURL    = "http://ingestion:4318"
	clockURL   = "http://clock"
)

// These durations are in virtual time.
const (
	pollInterval = 500 * time.Millisecond
	pollTimeout  = 10 * time.Minute
	// publishDelay allows for the series derived from spans and logs, which are written to the metric
	// store about every second.
	publishDelay = 3 * time.Second
)

// Server is "triflow all" with the default configuration and an empty data directory. Its clock
// stops between calls. It is not safe for concurrent use.
type Server struct {
	requests  io.Writer
	responses *bufio.Reader
	now       time.Time
}

// Serve calls use with a new server, and then stops the server. If ctx is canceled, the process is
// killed and the calls to the server fail.
func (r Runner) Serve(ctx context.Context, use func(*Server) error) error {
	p, err := r.newProcess(ctx, "stdio", fmt.Sprintf("--no-analysis=%t", r.NoAnalysis))
	if err != nil {
		return err
	}
	defer p.release()

	stdin, err := p.cmd.StdinPipe()
	if err != nil {
		return err
	}

	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := p.cmd.Start(); err != nil {
		return err
	}

	s := &Server{requests: stdin, responses: bufio.NewReader(stdout)}

	// The first response shows that the services are ready, and has the time.
	err = s.Sleep(0)
	if err == nil {
		err = use(s)
	}
	return errors.Join(err, stdin.Close(), p.explain(p.cmd.Wait()))
}

// Now returns the virtual time.
func (s *Server) Now() time.Time { return s.now }

// Sleep advances the virtual time, and returns when the server has done all work that became due.
func (s *Server) Sleep(d time.Duration) error {
	_, err := s.call(http.MethodPost, clockURL+"/?by="+url.QueryEscape(d.String()), "", nil)
	return err
}

// Export posts telemetry to a path of the OTLP/HTTP port.
func (s *Server) Export(path, contentType string, body []byte) error {
	_, err := s.call(http.MethodPost, otlpURL+path, contentType, body)
	return err
}

// Get returns the body of a successful response of the gateway.
func (s *Server) Get(path string, query url.Values) ([]byte, error) {
	return s.call(http.MethodGet, gatewayURL+path+"?"+query.Encode(), "", nil)
}

// GetJSON is like Get, but decodes the body into response.
func (s *Server) GetJSON(path string, query url.Values, response any) error {
	body, err := s.Get(path, query)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, response)
}

// AwaitStorage advances the clock until all exported telemetry is stored and counted.
func (s *Server) AwaitStorage() error {
	if err := s.poll("the telemetry to be stored", s.isStored); err != nil {
		return err
	}

	return s.Sleep(publishDelay)
}

// AwaitAnalysis advances the clock until all exported telemetry is stored and analyzed.
func (s *Server) AwaitAnalysis() error {
	if err := s.poll("the telemetry to be stored", s.isStored); err != nil {
		return err
	}

	published := s.now.Add(publishDelay)

	return s.poll("the analysis", func() (bool, error) {
		var page struct{ AnalyzedTime time.Time }

		err := s.GetJSON("/api/v1/incidents", url.Values{"page_size": {"1"}}, &page)
		return page.AnalyzedTime.After(published), err
	})
}

func (s *Server) isStored() (bool, error) {
	var ledger struct {
		Signals []struct {
			Accepted uint64 `json:",string"`
			Outcomes struct {
				Received, Pending uint64 `json:",string"`
			}
		}
	}
	if err := s.GetJSON("/api/v1/ingestion/ledger", nil, &ledger); err != nil {
		return false, err
	}

	for _, signal := range ledger.Signals {
		if signal.Outcomes.Received < signal.Accepted || signal.Outcomes.Pending > 0 {
			return false, nil
		}
	}
	return true, nil
}

func (s *Server) poll(what string, isDone func() (bool, error)) error {
	for range pollTimeout / pollInterval {
		if ok, err := isDone(); ok || err != nil {
			return err
		}
		if err := s.Sleep(pollInterval); err != nil {
			return err
		}
	}
	return fmt.Errorf("waited %v of virtual time for %s", pollTimeout, what)
}

// call returns the body of a successful response, and retries while the server is busy.
func (s *Server) call(method, target, contentType string, body []byte) (response []byte, err error) {
	err = s.poll(target, func() (bool, error) {
		var status int

		status, response, err = s.roundTrip(method, target, contentType, body)

		switch {
		case err != nil:
			return false, fmt.Errorf("%s %s: %w", method, target, err)
		case status == http.StatusTooManyRequests, status == http.StatusServiceUnavailable:
			return false, nil
		case status >= http.StatusMultipleChoices:
			return false, fmt.Errorf("%s %s: status %d: %s", method, target, status, response)
		}
		return true, nil
	})
	return response, err
}

func (s *Server) roundTrip(method, target, contentType string, body []byte) (status int, response []byte, err error) {
	req, err := http.NewRequest(method, target, bytes.NewReader(body)) //nolint:noctx // the process has the deadline
	if err != nil {
		return 0, nil, err
	}
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}

	// A compressed response would lose its length when the process decompresses it.
	req.Header.Set("Accept-Encoding", "identity")
	if err := req.WriteProxy(s.requests); err != nil {
		return 0, nil, err
	}

	resp, err := http.ReadResponse(s.responses, req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()

	if response, err = io.ReadAll(resp.Body); err != nil {
		return 0, nil, err
	}

	s.now, err = time.Parse(time.RFC3339Nano, resp.Header.Get("Virtual-Time"))
	return resp.StatusCode, response, err
}
