// Package reports holds small inputs with known right answers. Most are
// modeled on a public bug report of another project. testdata/README.md describes their format.
package reports

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/test/harness/replay"
	"github.com/triflow/triflow/test/harness/restcheck"
)

// These durations are in virtual time.
const (
	// startInterval is longer than the start of the services. A report is sent at a multiple of it.
	startInterval = 3 * time.Second
	// answerDelay is the least time between the requests and the checks.
	answerDelay = 30 * time.Second
)

// report is an input and the right results of queries.
type report struct {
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

// Cases returns a case for each JSON file in dir. A file without checks is an error.
func Cases(dir string) ([]replay.Case, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil {
		return nil, err
	}

	var cases []replay.Case
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}

		var r report
		if err := json.Unmarshal(text, &r); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if len(r.Expect) == 0 {
			return nil, fmt.Errorf("%s: expect must have at least one check", path)
		}

		cases = append(cases, replay.Case{Name: "reports/" + strings.TrimSuffix(filepath.Base(path), ".json"), Run: r.run})
	}
	return cases, nil
}

func (r report) run(ctx context.Context, runner replay.Runner) (checks []replay.Check, err error) {
	err = runner.Serve(ctx, func(server *replay.Server) (err error) {
		checks, err = r.check(server)
		return err
	})
	return checks, err
}

// check sends the telemetry, and verifies all expectations at one instant.
func (r report) check(server *replay.Server) ([]replay.Check, error) {
	// The time that the services need to start varies, and must not shift the data against its windows.
	start := server.Now().Truncate(startInterval).Add(startInterval)
	if err := server.Sleep(start.Sub(server.Now())); err != nil {
		return nil, err
	}

	if err := r.sendInput(server, start); err != nil {
		return nil, fmt.Errorf("send input: %w", err)
	}
	if err := sendHistory(server, r.History, start); err != nil {
		return nil, fmt.Errorf("send history: %w", err)
	}

	// Some checks show that no incident appeared, so all data must have been analyzed.
	if err := server.AwaitAnalysis(); err != nil {
		return nil, err
	}
	if err := server.Sleep(start.Add(answerDelay).Sub(server.Now())); err != nil {
		return nil, err
	}

	var checks []replay.Check

	for _, e := range r.Expect {
		var response any
		if err := server.GetJSON(e.Get, resolveTimes(e.Query, start), &response); err != nil {
			return nil, fmt.Errorf("%s: %w", e.What, err)
		}

		checks = append(checks, verify(e, response)...)
	}
	return checks, nil
}

var traceIDPrefix = regexp.MustCompile(`"traceId":"\w{4}`)

// sendInput posts the input. Instead of waiting between repetitions, it dates them back.
func (r report) sendInput(server *replay.Server, now time.Time) error {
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
			if err := server.Export(in.Post, "application/json", body); err != nil {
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
func resolveTimes(query map[string]string, start time.Time) url.Values {
	resolved := url.Values{}
	for key, value := range query {
		var seconds int
		if _, err := fmt.Sscanf(value, "${rfc3339%d}", &seconds); err == nil {
			value = start.Add(time.Duration(seconds) * time.Second).UTC().Format(time.RFC3339)
		}

		resolved.Set(key, value)
	}
	return resolved
}
