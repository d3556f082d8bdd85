package kube

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"

	"github.com/triflow/triflow/internal/truncate"
)

// The attributes of the log record of a report.
const (
	// TypeKey has the value EditType or ProblemType.
	TypeKey = "triflow.k8s.type"
	// DataKey has the Edit or the Problem as JSON.
	DataKey = "triflow.k8s.data"

	EditType, ProblemType = "edit", "problem"
)

// WatcherService is the service.name of the records of the watcher, which are about other objects.
const WatcherService = "triflow-watcher"

// maxDescribedFields and maxDescribedBytes keep a description short.
const maxDescribedFields, maxDescribedBytes = 3, 80

// String describes f, such as "spec.replicas from 2 to 0".
func (f FieldChange) String() string {
	before, after := differingParts(f.Before, f.After)

	subject := f.Path
	if f.Line > 0 {
		subject += fmt.Sprintf(" line %d", f.Line)
	}

	switch {
	case f.Before == f.After:
		return subject + " changed"
	case f.Before == "":
		return fmt.Sprintf("%s set to %s", subject, after)
	case f.After == "", f.Line > 0 && after == "":
		return fmt.Sprintf("%s removed (was %s)", subject, before)
	}
	return fmt.Sprintf("%s from %s to %s", subject, before, after)
}

// differingParts shortens two values for display. Of values with several lines, it keeps the first that differs.
func differingParts(before, after string) (string, string) {
	old, updated := strings.Split(before, "\n"), strings.Split(after, "\n")
	for len(old) > 1 && len(updated) > 1 && old[0] == updated[0] {
		old = old[1:]
		updated = updated[1:]
	}

	// Long values often differ only near their ends.
	if common := commonPrefix(old[0], updated[0]); len(common) > maxDescribedBytes/2 && len(old[0]) > maxDescribedBytes {
		skipped := strings.LastIndexAny(common, " ,;&/") + 1
		old[0] = "..." + old[0][skipped:]
		updated[0] = "..." + updated[0][skipped:]
	}

	shorten := func(line string) string {
		line = strings.TrimSpace(line)
		if len(line) > maxDescribedBytes {
			return truncate.Valid(line, maxDescribedBytes) + "..."
		}
		return line
	}
	return shorten(old[0]), shorten(updated[0])
}

func commonPrefix(a, b string) string {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return a[:n]
}

// String describes e in one line. It omits markers and the names of list items.
func (e Edit) String() string {
	if e.Operation == Restarted && e.Object.Kind == "Secret" {
		return fmt.Sprintf("%s was read by a new container", e.Object)
	}
	if e.Operation != Updated && !e.ReplacesObject() || len(e.Fields) == 0 {
		return fmt.Sprintf("%s was %s", e.Object, e.Operation)
	}

	settings := e.Settings()
	if len(settings)+e.Omitted == 0 {
		return fmt.Sprintf("%s was marked for a restart or a new version, with the same settings", e.Object)
	}

	var fields []string
	for _, f := range settings[:min(len(settings), maxDescribedFields)] {
		fields = append(fields, f.String())
	}

	if more := len(settings) + e.Omitted - len(fields); more > 0 {
		fields = append(fields, fmt.Sprintf("%d more", more))
	}

	if e.ReplacesObject() {
		return e.Object.String() + " was created again: " + strings.Join(fields, "; ")
	}
	return e.Object.String() + ": " + strings.Join(fields, "; ")
}

// Settings returns the fields of e other than markers. It omits the name of a list item that has other changed fields.
func (e Edit) Settings() (settings []FieldChange) {
	for _, f := range e.Fields {
		item, isName := strings.CutSuffix(f.Path, "["+f.Before+f.After+"].name")
		item += "[" + f.Before + f.After + "]."

		isImplied := isName && slices.ContainsFunc(e.Fields, func(o FieldChange) bool { return o != f && strings.HasPrefix(o.Path, item) })
		if !f.IsMarker() && !isImplied {
			settings = append(settings, f)
		}
	}
	return settings
}

// Record returns the log record of e. Its resource must have no service name other than WatcherService.
func (e Edit) Record() *logspb.LogRecord {
	body := e.String()
	if !e.Repeated.IsZero() {
		body = fmt.Sprintf("Takes effect: %s (edited at %s)", body, e.Time.UTC().Format(time.RFC3339))
	}

	r := newRecord(EditType, e, e.Object, body)
	r.TimeUnixNano = uint64(cmp.Or(e.Repeated, e.Time).UnixNano())
	return r
}

// Record returns the log record of p. Its resource must have no service name other than WatcherService.
func (p Problem) Record() *logspb.LogRecord {
	if p.Resolved {
		r := newRecord(ProblemType, p, p.Object, "Resolved: "+p.Message)
		r.TimeUnixNano = uint64(p.Time.UnixNano())
		return r
	}

	r := newRecord(ProblemType, p, p.Object, p.Message)
	r.TimeUnixNano = uint64(p.Time.UnixNano())
	r.SeverityNumber = logspb.SeverityNumber_SEVERITY_NUMBER_WARN
	return r
}

func newRecord(reportType string, report any, o Object, body string) *logspb.LogRecord {
	data, _ := json.Marshal(report) // cannot fail for the types of this package

	r := &logspb.LogRecord{SeverityNumber: logspb.SeverityNumber_SEVERITY_NUMBER_INFO, Body: stringValue(body)}
	for _, a := range [][2]string{{TypeKey, reportType}, {"k8s.namespace.name", o.Namespace}, {"k8s.object.name", o.Name}, {DataKey, string(data)}} {
		if a[1] != "" {
			r.Attributes = append(r.Attributes, &commonpb.KeyValue{Key: a[0], Value: stringValue(a[1])})
		}
	}
	return r
}

func stringValue(s string) *commonpb.AnyValue {
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: s}}
}

// ParseEdit decodes the attribute DataKey of an edit. It returns an error if that is malformed or exceeds a limit.
func ParseEdit(data []byte) (e Edit, err error) {
	if err := json.Unmarshal(data, &e); err != nil {
		return e, fmt.Errorf("decode edit: %w", err)
	}
	if len(e.Fields) > MaxFields {
		return e, fmt.Errorf("fields must have at most %d elements, got %d", MaxFields, len(e.Fields))
	}
	return e, errors.Join(validate(e.Object, e.Targets), e.Revert.validate(e.Object))
}

// ParseProblem is like ParseEdit for a problem.
func ParseProblem(data []byte) (p Problem, err error) {
	if err := json.Unmarshal(data, &p); err != nil {
		return p, fmt.Errorf("decode problem: %w", err)
	}
	if p.Reason == "" || p.Since.IsZero() {
		return p, errors.New("reason and since are required")
	}
	return p, validate(p.Object, p.Targets)
}

func validate(o Object, targets []Target) error {
	if o.Kind == "" || o.Name == "" {
		return errors.New("object.kind and object.name are required")
	}
	if len(targets) > MaxTargets {
		return fmt.Errorf("targets must have at most %d elements, got %d", MaxTargets, len(targets))
	}

	dependencies := 0
	for _, t := range targets {
		dependencies += len(t.Dependencies)
	}

	if dependencies > MaxDependencies {
		return fmt.Errorf("targets must have at most %d dependencies, got %d", MaxDependencies, dependencies)
	}
	return nil
}
