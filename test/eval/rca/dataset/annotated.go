package dataset

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/test/eval/rca/grade"
)

// maxOverhang is the time by which a fault may outlast the telemetry.
const maxOverhang = time.Hour

// annotation is the truth.json of a recording, or an element of faults.json. The package comment
// describes its fields.
type annotation struct {
	Name            string
	StartUnix       float64 `json:"start_unix"`
	EndUnix         float64 `json:"end_unix"`
	Entities, Kinds []string
	Also            [][2]string
	Faults          int
	Labelled        map[string]json.RawMessage
	Description     json.RawMessage
	Object, Field   json.RawMessage
	InjectedIn      json.RawMessage `json:"injected_in"`

	// The lab writes these fields.
	SecondEntities              []string `json:"second_entities"`
	Fix, Source, Harm, Warnings json.RawMessage
	BusyCPU                     json.RawMessage `json:"busy_cpu"`
}

// hasLabelledRanges reports whether the case in dir has anomalies without a known cause.
func hasLabelledRanges(dir string) bool {
	var a annotation
	err := readJSON(filepath.Join(dir, "truth.json"), &a) // LoadRecording reports the error
	return err == nil && len(a.Labelled) > 0
}

// readStrictJSON decodes a file that must have no unknown fields.
func readStrictJSON(path string, value any) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.DisallowUnknownFields()
	return decoder.Decode(value)
}

// annotatedTruth converts the annotations of the given requests.
func annotatedTruth(requests []Request, annotations ...annotation) (grade.Truth, error) {
	first, last, err := extent(requests)
	if err != nil {
		return grade.Truth{}, err
	}

	truth := grade.Truth{Start: first.Add(-eventtime.Step), End: last.Add(eventtime.Step)}

	for _, a := range annotations {
		if err := a.validate(first, last); err != nil {
			return grade.Truth{}, err
		}

		switch {
		case len(a.SecondEntities) > 0:
			truth.Faults = append(truth.Faults, a.fault(a.Name+"-1", a.firstEntities()...), a.fault(a.Name+"-2", a.SecondEntities...))
		case a.Faults > 1:
			for _, entity := range a.Entities {
				truth.Faults = append(truth.Faults, a.fault(a.Name+"-"+entity, entity))
			}
		case len(a.Entities) > 0:
			truth.Faults = append(truth.Faults, a.fault(a.Name, a.Entities...))
		}
	}
	return truth, nil
}

// validate checks the annotation of telemetry from first to last.
func (a annotation) validate(first, last time.Time) error {
	for _, kind := range a.Kinds {
		if knowledge.Default().Fault(knowledge.Kind(kind)) == nil {
			return fmt.Errorf("kinds must be fault types of the knowledge base, got %q", kind)
		}
	}

	switch {
	case a.Entities == nil:
		return errors.New("entities is required; use [] for a healthy case")
	case len(a.Entities) == 0:
		return nil
	case len(a.firstEntities()) == 0:
		return errors.New("entities must have a name that is not in second_entities")
	case len(a.SecondEntities) == 0 && a.Faults > 1 && a.Faults != len(a.Entities):
		return fmt.Errorf("entities must have one name for each of %d faults, got %d", a.Faults, len(a.Entities))
	case a.StartUnix < float64(first.Unix()) || a.StartUnix > float64(last.Unix()):
		return fmt.Errorf("start_unix must be within the telemetry, from %d to %d, got %.0f", first.Unix(), last.Unix(), a.StartUnix)
	case a.EndUnix <= a.StartUnix || a.EndUnix > float64(last.Add(maxOverhang).Unix()):
		return fmt.Errorf("end_unix must be after start_unix and near the end of the telemetry, %d, at the latest, got %.0f", last.Unix(), a.EndUnix)
	}
	return nil
}

// firstEntities returns the names that do not belong to the second of two simultaneous faults.
func (a annotation) firstEntities() (names []string) {
	for _, name := range a.Entities {
		if !slices.Contains(a.SecondEntities, name) {
			names = append(names, name)
		}
	}
	return names
}

// fault returns a fault that accepts each of the entities with each of the kinds.
func (a annotation) fault(name string, entities ...string) grade.Fault {
	kinds := a.Kinds
	if len(kinds) == 0 {
		kinds = []string{""}
	}

	f := grade.Fault{
		Name: name, Service: entities[0], Kind: kinds[0],
		Start: time.UnixMilli(int64(a.StartUnix * 1000)), End: time.UnixMilli(int64(a.EndUnix * 1000)),
	}
	for _, entity := range entities {
		for _, kind := range kinds {
			f.Also = append(f.Also, entity+"/"+kind)
		}
	}

	for _, pair := range a.Also {
		f.Also = append(f.Also, pair[0]+"/"+pair[1])
	}
	return f
}

// extent returns the times of the first and last item in JSON requests. Start times and exemplars do
// not count, because those of a metric may be arbitrarily old.
func extent(requests []Request) (first, last time.Time, err error) {
	var times []int64
	for _, r := range requests {
		var body timedMessage
		if err := jsonv2.Unmarshal(r.Body, &body, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)); err != nil {
			return first, last, err
		}

		times = body.appendTimes(times)
	}
	if len(times) == 0 {
		return first, last, errors.New("no item has a time")
	}
	return time.Unix(0, slices.Min(times)), time.Unix(0, slices.Max(times)), nil
}

// timedMessage has the fields of OTLP/JSON messages that lead to the time of an item.
type timedMessage struct {
	ResourceSpans   []*timedMessage `json:"resourceSpans"`
	ScopeSpans      []*timedMessage `json:"scopeSpans"`
	Spans           []*timedMessage `json:"spans"`
	ResourceLogs    []*timedMessage `json:"resourceLogs"`
	ScopeLogs       []*timedMessage `json:"scopeLogs"`
	LogRecords      []*timedMessage `json:"logRecords"`
	ResourceMetrics []*timedMessage `json:"resourceMetrics"`
	ScopeMetrics    []*timedMessage `json:"scopeMetrics"`
	Metrics         []*timedMessage `json:"metrics"`
	DataPoints      []itemTimes     `json:"dataPoints"`

	Gauge                *timedMessage `json:"gauge"`
	Sum                  *timedMessage `json:"sum"`
	Histogram            *timedMessage `json:"histogram"`
	ExponentialHistogram *timedMessage `json:"exponentialHistogram"`
	Summary              *timedMessage `json:"summary"`

	itemTimes
}

// itemTimes is a separate type, because the field "sum" of a data point is a number.
type itemTimes struct {
	EndTimeUnixNano      jsontext.Value `json:"endTimeUnixNano"`
	TimeUnixNano         jsontext.Value `json:"timeUnixNano"`
	ObservedTimeUnixNano jsontext.Value `json:"observedTimeUnixNano"`
}

func (m *timedMessage) appendTimes(times []int64) []int64 {
	if m == nil {
		return times
	}

	for _, value := range []jsontext.Value{m.EndTimeUnixNano, m.TimeUnixNano, m.ObservedTimeUnixNano} {
		if t, err := strconv.ParseInt(strings.Trim(string(value), `"`), 10, 64); err == nil && t > 0 {
			return append(times, t)
		}
	}

	children := slices.Concat(
		m.ResourceSpans, m.ScopeSpans, m.Spans,
		m.ResourceLogs, m.ScopeLogs, m.LogRecords,
		m.ResourceMetrics, m.ScopeMetrics, m.Metrics,
		[]*timedMessage{m.Gauge, m.Sum, m.Histogram, m.ExponentialHistogram, m.Summary})

	for _, point := range m.DataPoints {
		children = append(children, &timedMessage{itemTimes: point})
	}

	for _, child := range children {
		times = child.appendTimes(times)
	}
	return times
}
