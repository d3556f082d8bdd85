package dataset

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/test/eval/rca/grade"
)

// alertDelay is the assumed time from a fault to its alert, because the onset is not labeled.
const alertDelay = 6 * time.Minute

// rootCauseBench converts metrics.csv, logs.ndjson and traces.json. The metrics are specific to each
// application and keep their names. context/deploys.json determines service.version.
type rootCauseBench struct {
	*builder
	dir     string
	deploys []struct {
		Timestamp        time.Time
		Service, Version string
	}
}

func loadRootCauseBench(dir string) (*Data, error) {
	var label struct {
		FiredAt time.Time `json:"fired_at"`
		Service string    `json:"first_failing_service"`
		Commit  string    `json:"root_cause_commit"`
	}
	c := rootCauseBench{builder: newBuilder(5 * time.Minute), dir: dir}
	err := errors.Join(readJSON(filepath.Join(dir, "alert.json"), &label), readJSON(filepath.Join(dir, "ground_truth.json"), &label),
		readJSON(filepath.Join(dir, "context", "deploys.json"), &c.deploys))
	if err := errors.Join(err, c.addMetrics(), c.addLogs(), c.addSpans()); err != nil {
		return nil, err
	}

	fault := grade.Fault{Name: "external", Service: label.Service, Start: label.FiredAt.Add(-alertDelay), End: c.end}
	if label.Commit != "none" {
		fault.Name, fault.Kind = "commit", "bad_deploy"
	}
	return c.finish(grade.Truth{Faults: []grade.Fault{fault}, Interval: alertDelay})
}

func (c *rootCauseBench) resourceAt(service string, at time.Time) resource {
	r, deployed := resource{service: service, version: "initial"}, time.Time{}
	for _, d := range c.deploys {
		if d.Service == service && !d.Timestamp.After(at) && d.Timestamp.After(deployed) {
			r.version, deployed = d.Version, d.Timestamp
		}
	}
	return r
}

// addMetrics reads the columns timestamp, service, metric and value.
func (c *rootCauseBench) addMetrics() error {
	t, err := ReadTable(c.dir, "metrics.csv")
	for _, row := range t.Rows {
		at, err := time.Parse(time.RFC3339, row[0])
		if err != nil {
			return fmt.Errorf("metrics.csv: %w", err)
		}
		c.gauge(c.resourceAt(row[1], at), metric{name: row[2]}, at, Number(row[3]))
	}
	return err
}

func (c *rootCauseBench) addLogs() error {
	content, err := os.ReadFile(filepath.Join(c.dir, "logs.ndjson"))
	for line := range bytes.Lines(content) {
		var l struct {
			Timestamp    time.Time
			Service, Msg string
			Severity     string `json:"severity_text"`
			Trace        string `json:"trace_id"`
		}
		if err := json.Unmarshal(line, &l); err != nil {
			return fmt.Errorf("logs.ndjson: %w", err)
		}
		c.log(c.resourceAt(l.Service, l.Timestamp), &logspb.LogRecord{
			TimeUnixNano: uint64(l.Timestamp.UnixNano()), SeverityText: l.Severity, Body: stringValue(l.Msg), TraceId: traceID(l.Trace),
		})
	}
	return err
}

func (c *rootCauseBench) addSpans() error {
	var rows []struct {
		Service, Name, Status, Error string
		Start                        time.Time
		Trace                        string  `json:"trace_id"`
		Span                         string  `json:"span_id"`
		Parent                       string  `json:"parent_id"`
		Milliseconds                 float64 `json:"duration_ms"`
	}
	if err := readJSON(filepath.Join(c.dir, "traces.json"), &rows); err != nil {
		return err
	}

	spans, resources := make([]*tracepb.Span, len(rows)), make([]resource, len(rows))
	for i, row := range rows {
		start := uint64(row.Start.UnixNano())
		resources[i] = c.resourceAt(row.Service, row.Start)
		spans[i] = &tracepb.Span{
			TraceId: traceID(row.Trace), SpanId: spanID(row.Span), ParentSpanId: spanID(row.Parent),
			Name: row.Name, StartTimeUnixNano: start, EndTimeUnixNano: start + uint64(row.Milliseconds*1e6),
		}
		if row.Status == "ERROR" {
			spans[i].Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR, Message: row.Error}
		}
		c.span(resources[i], spans[i])
	}
	inferKinds(spans, resources)
	return nil
}
