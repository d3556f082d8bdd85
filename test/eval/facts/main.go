// Command facts writes the facts of the first minute of each event of a recording, for a blind reader, and
// counts the healthy minutes in which something notable differs.
//
// Each comparison sees only the telemetry that had arrived by the end of its minute. It knows neither the
// labels nor any incident, so it must find its own baseline. test/lab/README.md describes recordings.
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/triflow/triflow/test/harness/replay"
)

// recoveryTime is the time after an event, or after the start of a recording, that is not taken to be healthy.
const recoveryTime = 55 * time.Second

type event struct {
	Name  string  `json:"name"`
	Start float64 `json:"start_unix"`
	End   float64 `json:"end_unix"`
}

// minute is a period to compare.
type minute struct {
	name      string
	end       time.Time
	isHealthy bool
}

type evaluation struct {
	recording, out string

	lines    *bufio.Reader
	arrivals []time.Time

	healthy, quiet int
}

func main() {
	var e evaluation

	runner := replay.Runner{NoAnalysis: true}
	flag.StringVar(&runner.Binary, "virtual-binary", "", "path of the triflow binary with the tag virtualclock")
	flag.StringVar(&e.recording, "recording", "", "directory of a recording")
	flag.StringVar(&e.out, "out", "", "directory for one text file per minute")
	flag.Parse()

	if runner.Binary == "" || e.recording == "" || e.out == "" {
		flag.Usage()
		os.Exit(2)
	}
	if err := runner.Serve(context.Background(), e.run); err != nil {
		fmt.Fprintln(os.Stderr, "facts:", err)
		os.Exit(1)
	}

	fmt.Printf("%s: nothing notable differs in %d of %d healthy minutes\n", filepath.Base(e.recording), e.quiet, e.healthy)
}

func (e *evaluation) run(server *replay.Server) error {
	minutes, err := e.readTimes()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(e.out, 0o750); err != nil {
		return err
	}

	file, err := os.Open(filepath.Join(e.recording, "telemetry.jsonl.zst"))
	if err != nil {
		return err
	}
	defer file.Close()

	decoder, err := zstd.NewReader(file)
	if err != nil {
		return err
	}
	defer decoder.Close()

	e.lines = bufio.NewReaderSize(decoder, 1<<20)

	for i, m := range minutes {
		if err := e.exportUntil(server, m.end); err != nil {
			return err
		}
		if err := e.compare(server, m, fmt.Sprintf("%02d-%s.txt", i, m.name)); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}

	return nil
}

// readTimes sets the arrivals, and returns the minutes in order.
func (e *evaluation) readTimes() (minutes []minute, err error) {
	arrivals, err := os.ReadFile(filepath.Join(e.recording, "arrivals.txt"))
	if err != nil {
		return nil, err
	}

	for field := range strings.FieldsSeq(string(arrivals)) {
		ms, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("arrivals.txt: %w", err)
		}

		e.arrivals = append(e.arrivals, time.UnixMilli(ms))
	}

	if len(e.arrivals) == 0 {
		return nil, errors.New("arrivals.txt is empty")
	}

	labels, err := os.ReadFile(filepath.Join(e.recording, "faults.json"))
	if err != nil {
		return nil, err
	}

	var events []event
	if err := json.Unmarshal(labels, &events); err != nil {
		return nil, fmt.Errorf("faults.json: %w", err)
	}

	previousEnd := e.arrivals[0]

	for _, ev := range events {
		start := time.Unix(int64(ev.Start), 0).Truncate(5 * time.Second)

		for lead := start.Sub(previousEnd.Add(recoveryTime)).Truncate(time.Minute); lead > 0; lead -= time.Minute {
			minutes = append(minutes, minute{name: "healthy", end: start.Add(time.Minute - lead), isHealthy: true})
		}

		minutes = append(minutes, minute{name: ev.Name, end: start.Add(time.Minute)})
		previousEnd = time.Unix(int64(ev.End), 0)
	}

	return minutes, nil
}

func (e *evaluation) exportUntil(server *replay.Server, end time.Time) error {
	for ; len(e.arrivals) > 0 && !e.arrivals[0].After(end); e.arrivals = e.arrivals[1:] {
		line, err := e.lines.ReadBytes('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if err := server.Export(pathOf(line), "application/json", line); err != nil {
			return err
		}
	}

	return server.AwaitStorage()
}

func pathOf(request []byte) string {
	firstKey, _, _ := bytes.Cut(request, []byte(":"))

	switch {
	case bytes.Contains(firstKey, []byte("Spans")):
		return "/v1/traces"
	case bytes.Contains(firstKey, []byte("Logs")):
		return "/v1/logs"
	}

	return "/v1/metrics"
}

func (e *evaluation) compare(server *replay.Server, m minute, file string) error {
	var response struct {
		Difference struct {
			Summary string
			Facts   []struct{ Text string }
		}
	}

	query := url.Values{"start_time": {m.end.Add(-time.Minute).Format(time.RFC3339)}, "end_time": {m.end.Format(time.RFC3339)}}
	if err := server.GetJSON("/api/v1/diff", query, &response); err != nil {
		return err
	}

	d := response.Difference
	if m.isHealthy {
		e.healthy++

		if d.Summary == "Nothing notable differs." {
			e.quiet++
		}
	}

	text := []byte(d.Summary + "\n")
	for i, f := range d.Facts {
		text = fmt.Appendf(text, "%d. %s\n", i+1, f.Text)
	}

	return os.WriteFile(filepath.Join(e.out, file), text, 0o644)
}
