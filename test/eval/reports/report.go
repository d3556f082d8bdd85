// Package reports runs small inputs with known right answers against a running Triflow. Most are
// modeled on a public bug report of another project. testdata/README.md describes their format.
package reports

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/test/harness/program"
	"github.com/triflow/triflow/test/harness/restcheck"
)

const pollInterval = 250 * time.Millisecond

// ErrWrongAnswer is wrapped by the error of a report whose checks did not hold.
var ErrWrongAnswer = errors.New("wrong answer")

// Target holds the base URLs of a Triflow that has received no telemetry yet.
type Target struct {
	Gateway  string
	OTLPHTTP string
}

// Report is an input and the right results of queries.
type Report struct {
	// Name is the file name without its extension.
	Name string `json:"-"`

	Input   []request
	History []historyEntry
	Expect  []restcheck.Check
}

// request is sent once, or Times times side by side with the other repeated requests.
type request struct {
	Post     string
	JSON     json.RawMessage
	Times    int
	Interval int `json:"every_s"`
}

// Load reads the JSON files in dir, sorted by name. A file without checks is an error.
func Load(dir string) ([]Report, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil {
		return nil, err
	}

	var reports []Report
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}

		r := Report{Name: strings.TrimSuffix(filepath.Base(path), ".json")}
		if err := json.Unmarshal(text, &r); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if len(r.Expect) == 0 {
			return nil, fmt.Errorf("%s: expect must have at least one check", path)
		}

		reports = append(reports, r)
	}
	return reports, nil
}

// Check sends the telemetry to target and waits until all checks hold at once. If they do not
// within timeout, it returns ErrWrongAnswer with the checks that failed.
func (r Report) Check(ctx context.Context, target Target, timeout time.Duration) error {
	if err := r.sendInput(ctx, target); err != nil {
		return fmt.Errorf("send input: %w", err)
	}

	start := time.Now().Truncate(time.Second)
	if err := sendHistory(ctx, target, r.History, start); err != nil {
		return fmt.Errorf("send history: %w", err)
	}

	deadline := time.Now().Add(timeout)
	for {
		var failures error
		for _, check := range r.Expect {
			check.Query = resolveTimes(check.Query, start)
			failures = errors.Join(failures, check.Verify(ctx, target.Gateway))
		}

		if failures == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: %w", ErrWrongAnswer, failures)
		}
		if err := program.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

var traceIDPrefix = regexp.MustCompile(`"traceId":"\w{4}`)

// sendInput posts the input. Instead of waiting between repetitions, it dates them back.
func (r Report) sendInput(ctx context.Context, target Target) error {
	now := time.Now()
	length := 0

	for _, in := range r.Input {
		length = max(length, (in.Times-1)*in.Interval)
	}

	for second := range length + 1 {
		for _, in := range r.Input {
			if !in.isDue(second) {
				continue
			}

			body := shiftTo(in.JSON, now.Add(time.Duration(second-length)*time.Second))
			if in.Times > 0 {
				body = traceIDPrefix.ReplaceAll(body, fmt.Appendf(nil, `"traceId":"%04x`, second))
			}
			if err := post(ctx, target.OTLPHTTP+in.Post, body); err != nil {
				return err
			}
		}
	}
	return nil
}

// isDue reports whether the request is sent in the given second of the input.
func (in request) isDue(second int) bool {
	if second == 0 {
		return true
	}
	return second < in.Times*in.Interval && second%in.Interval == 0
}

var timestampSeconds = regexp.MustCompile(`((?:UnixNano|timestamp)":\s*"?)(\d{10})`)

// shiftTo moves the OTLP and Zipkin timestamps of a request, in which the start of 2026 stands for
// the time of sending.
func shiftTo(text []byte, sent time.Time) []byte {
	shift := sent.Unix() - time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Unix()

	return timestampSeconds.ReplaceAllFunc(text, func(match []byte) []byte {
		parts := timestampSeconds.FindSubmatch(match)
		seconds, _ := strconv.ParseInt(string(parts[2]), 10, 64) // ten digits
		return fmt.Appendf(nil, "%s%d", parts[1], seconds+shift)
	})
}

// resolveTimes returns query with each ${rfc3339-N} replaced by the time N seconds before start.
func resolveTimes(query map[string]string, start time.Time) map[string]string {
	resolved := maps.Clone(query)
	for key, value := range query {
		var seconds int
		if _, err := fmt.Sscanf(value, "${rfc3339%d}", &seconds); err == nil {
			resolved[key] = start.Add(time.Duration(seconds) * time.Second).UTC().Format(time.RFC3339)
		}
	}
	return resolved
}

func post(ctx context.Context, target string, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	// The Zipkin API answers 202.
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusAccepted {
		return fmt.Errorf("POST %s: %s", req.URL.Path, resp.Status)
	}
	return nil
}
