package templates

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/triflow/triflow/test/harness/program"
)

const (
	batchSize = 1000
	timeout   = 5 * time.Minute // to start, and per data set
)

// server is a running "triflow all".
type server struct {
	process               *program.Program
	dir, gateway, otlpURL string
}

func startServer(ctx context.Context, binary string) (*server, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	dir, err := os.MkdirTemp("", "triflow-eval")
	if err != nil {
		return nil, err
	}
	const anyPort = "127.0.0.1:0"
	p, err := program.Start(binary, nil, "all", "--data", dir, "--ingestion-grpc", anyPort, "--ingestion-http", anyPort,
		"--gateway-listen", anyPort, "--admin", anyPort, "--sampling-opamp", anyPort)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}

	s := &server{process: p, dir: dir}
	match, err := p.Match(ctx, regexp.MustCompile(`Home page +(http://[^\s/]+)[\s\S]*over gRPC, (\S+) over HTTP`))
	if err != nil {
		return nil, errors.Join(err, s.stop())
	}

	s.gateway, s.otlpURL = match[0], match[1]+"/v1/logs"
	return s, nil
}

func (s *server) stop() error { return errors.Join(s.process.Stop(), os.RemoveAll(s.dir)) }

// mine sends the lines as one service and returns the final template of each.
func (s *server) mine(ctx context.Context, service string, lines []string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := s.send(ctx, service, lines); err != nil {
		return nil, err
	}

	for {
		found, err := s.templates(ctx, service)
		if err != nil || len(found) == len(lines) {
			return found, err
		}
		if err := program.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, fmt.Errorf("found %d of %d records: %w", len(found), len(lines), err)
		}
	}
}

// send exports the lines with increasing timestamps.
func (s *server) send(ctx context.Context, service string, lines []string) error {
	type object = map[string]any
	at := time.Now().Add(-time.Minute)

	for batch := range slices.Chunk(lines, batchSize) {
		var records []object
		for _, line := range batch {
			at = at.Add(time.Microsecond)
			records = append(records, object{"timeUnixNano": fmt.Sprint(at.UnixNano()), "body": object{"stringValue": line}})
		}

		body, err := json.Marshal(object{"resourceLogs": []object{{
			"resource":  object{"attributes": []object{{"key": "service.name", "value": object{"stringValue": service}}}},
			"scopeLogs": []object{{"logRecords": records}},
		}}})
		if err != nil {
			return err
		}
		if err := call(ctx, http.MethodPost, s.otlpURL, bytes.NewReader(body), &struct{}{}); err != nil {
			return err
		}
	}
	return nil
}

// templates returns the template of each stored record, oldest first.
func (s *server) templates(ctx context.Context, service string) ([]string, error) {
	var found []string
	query := url.Values{"service": {service}, "page_size": {fmt.Sprint(batchSize)}}
	for {
		var page struct {
			Logs          []struct{ Template string }
			NextPageToken string
		}
		if err := call(ctx, http.MethodGet, s.gateway+"/api/v1/logs?"+query.Encode(), nil, &page); err != nil {
			return nil, err
		}

		for _, r := range page.Logs {
			found = append(found, r.Template)
		}
		if page.NextPageToken == "" {
			slices.Reverse(found)
			return found, nil
		}
		query.Set("page_token", page.NextPageToken)
	}
}

func call(ctx context.Context, method, target string, body io.Reader, response any) error {
	req, err := http.NewRequestWithContext(ctx, method, target, body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s", method, target, resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(response)
}
