package cases

import (
	"fmt"
	"strconv"
	"time"
)

// patterns maps the pattern names in cases to those in the API.
var patterns = map[string]string{
	"control_loop":        "CONTROL_PATTERN_LOOP",
	"lost_control_signal": "CONTROL_PATTERN_LOST_SIGNAL",
}

// checkControlAnomalies checks the exact set of control flow anomalies across all traces of the
// case.
func checkControlAnomalies(r *run, want any) []error {
	var wanted, got []string
	list, _ := want.([]any)
	for _, entry := range list {
		w, _ := entry.(map[string]any)
		pattern := patterns[fmt.Sprint(w["pattern"])]
		if pattern == "" {
			return []error{notExposed("anomalies " + fmt.Sprint(w["pattern"]))}
		}

		for key := range w {
			if key != "pattern" && key != "spans" {
				return []error{unknown("anomalies " + key)}
			}
		}

		wanted = append(wanted, pattern+" "+sorted(toStrings(w["spans"])))
	}

	failures := r.checkTraces(func(t *trace) error {
		for _, a := range t.Anomalies {
			got = append(got, a.Pattern+" "+sorted(a.SpanIDs))
		}
		return nil
	})
	return append(failures, nonNil(sameSet(got, wanted))...)
}

// checkTraces applies check to every trace of the case. A missing trace is an error.
func (r *run) checkTraces(check func(*trace) error) (failures []error) {
	for _, id := range r.traceIDs() {
		t, err := r.trace(id)
		if err == nil && t == nil {
			err = fmt.Errorf("trace %s not found", id)
		}
		if err == nil {
			err = check(t)
		}

		failures = append(failures, nonNil(err)...)
	}
	return failures
}

// assembledWithin checks that each trace can be fetched within a limit in milliseconds. It takes
// the fastest of ten requests to tolerate a busy machine.
func (r *run) assembledWithin(maximum string) error {
	limit, err := strconv.ParseFloat(maximum, 64)
	if err != nil {
		return unknown("assembly_ms " + maximum)
	}

	for _, id := range r.traceIDs() {
		fastest := time.Hour
		for range 10 {
			started := time.Now()
			if _, _, err := r.server.getRaw("/api/v1/traces/" + id); err != nil {
				return err
			}

			fastest = min(fastest, time.Since(started))
		}
		if ms := float64(fastest) / float64(time.Millisecond); ms > limit {
			return fmt.Errorf("trace %s took %.1f ms, want at most %s", id, ms, maximum)
		}
	}
	return nil
}
