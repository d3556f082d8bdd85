package dataset

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/test/eval/rca/grade"
)

// annotation is the truth.json of an annotated recording. The package comment describes its fields.
type annotation struct {
	StartUnix       float64 `json:"start_unix"`
	EndUnix         float64 `json:"end_unix"`
	Entities, Kinds []string
	Also            [][2]string
	Faults          int
	Labelled        map[string]json.RawMessage
}

func annotatedCases(dir string) []Case {
	return slices.DeleteFunc(casesWith(dir, "*/telemetry.jsonl.zst", loadAnnotated), func(c Case) bool {
		var a annotation
		err := readJSON(filepath.Join(dir, c.Name, "truth.json"), &a) // Load reports the error
		return err == nil && len(a.Labelled) > 0
	})
}

func loadAnnotated(dir string) (*Data, error) {
	var a annotation
	if err := readJSON(filepath.Join(dir, "truth.json"), &a); err != nil {
		return nil, err
	}
	if a.Faults > 1 && a.Faults != len(a.Entities) {
		return nil, fmt.Errorf("%s: entities must have one name for each of %d faults, got %d", dir, a.Faults, len(a.Entities))
	}

	requests, err := readRequests(filepath.Join(dir, "telemetry.jsonl.zst"))
	if err != nil {
		return nil, err
	}

	first, last, err := extent(requests)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}

	truth := grade.Truth{Start: first.Add(-eventtime.Step), End: last.Add(eventtime.Step)}
	switch {
	case a.Faults > 1:
		for _, entity := range a.Entities {
			truth.Faults = append(truth.Faults, a.fault(filepath.Base(dir)+"-"+entity, entity))
		}
	case len(a.Entities) > 0:
		truth.Faults = []grade.Fault{a.fault(filepath.Base(dir), a.Entities...)}
	}
	return &Data{Requests: requests, Truth: truth}, nil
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
		var body any
		if err := json.Unmarshal(r.Body, &body); err != nil {
			return first, last, err
		}

		times = appendTimes(times, body)
	}
	if len(times) == 0 {
		return first, last, errors.New("no item has a time")
	}
	return time.Unix(0, slices.Min(times)), time.Unix(0, slices.Max(times)), nil
}

func appendTimes(times []int64, value any) []int64 {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			times = appendTimes(times, element)
		}
	case map[string]any:
		for _, key := range []string{"endTimeUnixNano", "timeUnixNano", "observedTimeUnixNano"} {
			text, _ := value[key].(string)
			if t, err := strconv.ParseInt(text, 10, 64); err == nil && t > 0 {
				return append(times, t)
			}
		}

		for _, field := range value {
			times = appendTimes(times, field)
		}
	}
	return times
}
