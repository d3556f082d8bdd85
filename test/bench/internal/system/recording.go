package system

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/test/bench/internal/report"
	"github.com/triflow/triflow/test/harness/program"
)

// RecordingSuite measures the cost of watching a real application. It plays a recording of the lab at its original speed.
type RecordingSuite struct {
	// Dir is the directory of the recording.
	Dir string
	// Baseline is an optional binary that runs at the same time as Triflow.
	Baseline string
}

// Measure takes as long as the recording.
func (s RecordingSuite) Measure(ctx context.Context, env report.Environment, binary, dir string) (report.Section, error) {
	var own, baseline string

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		own, err = s.measure(ctx, "`triflow all`", binary, dir)
		return err
	})

	if s.Baseline != "" {
		group.Go(func() (err error) {
			baseline, err = s.measure(ctx, "baseline", s.Baseline, dir)
			return err
		})
	}

	if err := group.Wait(); err != nil {
		return report.Section{}, err
	}

	const text = `%s
The recording %s is sent at its original speed to a process with default settings. A baseline runs at the same time.

| Process | minutes | cores | peak RSS | incidents above info |
|---|--:|--:|--:|--:|
%s`

	return report.Section{Title: "Watching a real application", Text: fmt.Sprintf(text, env, filepath.Base(s.Dir), own+baseline)}, nil
}

// measure returns the row of one binary.
func (s RecordingSuite) measure(ctx context.Context, name, binary, dir string) (row string, err error) {
	t, err := startTriflow(ctx, binary, dir)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, t.stop()) }()

	start := time.Now()
	if err := play(ctx, s.Dir, t.otlpHTTP); err != nil {
		return "", err
	}

	elapsed := time.Since(start)
	cpu, cpuErr := t.CPU()
	peakRSS, rssErr := t.PeakRSS()

	var list diagnosisv1.ListIncidentsResponse
	if err := errors.Join(cpuErr, rssErr, t.call(ctx, http.MethodGet, "/api/v1/incidents?page_size=200", nil, &list)); err != nil {
		return "", err
	}

	var incidents int

	for _, i := range list.GetIncidents() {
		if i.GetSeverity() > diagnosisv1.Severity_SEVERITY_INFO {
			incidents++
		}
	}

	cores := cpu.Seconds() / elapsed.Seconds()

	return fmt.Sprintf("| %s | %.0f | %.3f | %s | %d |\n", name, elapsed.Minutes(), cores, report.Mebibytes(peakRSS), incidents), nil
}

// play sends each request of a recording to an OTLP/HTTP endpoint, as if the recording began now.
func play(ctx context.Context, dir, endpoint string) error {
	arrivals, err := os.ReadFile(filepath.Join(dir, "arrivals.txt"))
	if err != nil {
		return err
	}

	file, err := os.Open(filepath.Join(dir, "telemetry.jsonl.zst"))
	if err != nil {
		return err
	}
	defer file.Close()

	decoder, err := zstd.NewReader(file)
	if err != nil {
		return err
	}
	defer decoder.Close()

	requests := bufio.NewReader(decoder)

	var shift time.Duration

	for n, text := range strings.Fields(string(arrivals)) {
		millis, parseErr := strconv.ParseInt(text, 10, 64)
		request, readErr := requests.ReadBytes('\n')

		if err := errors.Join(parseErr, readErr); err != nil {
			return fmt.Errorf("read request %d of %s: %w", n+1, dir, err)
		}

		arrival := time.UnixMilli(millis)
		if n == 0 {
			shift = time.Since(arrival)
		}

		if err := program.Sleep(ctx, time.Until(arrival.Add(shift))); err != nil {
			return err
		}
		if err := exportJSON(ctx, endpoint, shiftTimes(request, shift)); err != nil {
			return fmt.Errorf("send request %d of %s: %w", n+1, dir, err)
		}
	}

	return nil
}

// timeField matches a time of OTLP/JSON that is set.
var timeField = regexp.MustCompile(`UnixNano":"\d{19}`)

func shiftTimes(request []byte, shift time.Duration) []byte {
	const prefix = `UnixNano":"`

	return timeField.ReplaceAllFunc(request, func(field []byte) []byte {
		nanoseconds, _ := strconv.ParseUint(string(field[len(prefix):]), 10, 64) // 19 digits always fit
		return strconv.AppendUint([]byte(prefix), nanoseconds+uint64(shift), 10)
	})
}

// exportJSON sends a request of OTLP/JSON to the path of its signal.
func exportJSON(ctx context.Context, endpoint string, request []byte) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()

	paths := map[string]string{`{"resourceSpans"`: "/v1/traces", `{"resourceMetrics"`: "/v1/metrics", `{"resourceLogs"`: "/v1/logs"}
	firstField, _, _ := bytes.Cut(request, []byte(":"))

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint+paths[string(firstField)], bytes.NewReader(request))
	if err != nil {
		return err
	}

	req.Header.Set("Content-Type", "application/json")

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, body)
	}

	return err
}
