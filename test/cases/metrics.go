package cases

import (
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// metricStream is a metric with one label set, as returned by the API.
type metricStream struct {
	Name   string
	Labels map[string]string
	Points []metricPoint
	Stats  map[string]any
}

// metricPoint is a data point, keyed by API field name.
type metricPoint map[string]any

func (p metricPoint) marked(mark string) bool {
	marks, _ := p["marks"].([]any)
	return slices.Contains(marks, any("POINT_MARK_"+mark))
}

// checkMarks checks that missing and non-finite values are marked as such.
func (p metricPoint) checkMarks() error {
	value, count := p["asDouble"], p["count"]
	if value == nil && count == nil {
		return errorUnless(p.marked("GAP"), "missing value is not marked as a gap")
	}

	for _, v := range []any{value, p["sum"]} {
		nonFinite := slices.Contains([]any{"NaN", "Infinity", "-Infinity"}, v)
		if nonFinite && !p.marked("NON_FINITE") {
			return fmt.Errorf("value %v without a mark", v)
		}
	}
	return nil
}

func (p metricPoint) checkNonNegativeDelta() error {
	for _, key := range []string{"deltaCount", "deltaSum"} {
		if text := fmt.Sprint(p[key]); strings.HasPrefix(text, "-") {
			return fmt.Errorf("%s is %s", key, text)
		}
	}
	return nil
}

// checkDeltaKnown checks that every histogram point after the first has a delta count.
func (p metricPoint) checkDeltaKnown() error {
	known := p["count"] == nil || p["deltaCount"] != nil || p.marked("FIRST")
	return errorUnless(known, "delta count is missing")
}

// streams returns the streams of a metric, or of all metrics if the name is empty.
func (r *run) streams(metric string) ([]metricStream, error) {
	var list struct{ Streams []metricStream }
	_, err := r.server.getJSON("/api/v1/metrics?pageSize=1000&name="+url.QueryEscape(metric), &list)
	return list.Streams, err
}

// eachPoint applies check to every point of every metric.
func (r *run) eachPoint(check func(metricPoint) error) error {
	streams, err := r.streams("")
	if err != nil {
		return err
	}

	for _, s := range streams {
		for _, p := range s.Points {
			if err := check(p); err != nil {
				return fmt.Errorf("metric %s at %v: %w", s.Name, p["time"], err)
			}
		}
	}
	return nil
}

// seriesFinite checks that all values in monitored series and anomalies are finite.
func (r *run) seriesFinite() error {
	var watched struct {
		Series []struct {
			Series struct{ Name string }
			Values []any
		}
	}
	var found struct{ Anomalies []map[string]any }
	if _, err := r.server.getJSON("/api/v1/series", &watched); err != nil {
		return err
	}
	if _, err := r.server.getJSON("/api/v1/anomalies", &found); err != nil {
		return err
	}

	for _, s := range watched.Series {
		for _, v := range s.Values {
			if _, ok := v.(float64); !ok {
				return fmt.Errorf("series %s: value %s, want a finite number", s.Series.Name, toJSON(v))
			}
		}
	}

	for _, a := range found.Anomalies {
		for _, key := range []string{"value", "expected", "scale", "score"} {
			if _, ok := a[key].(float64); !ok {
				return fmt.Errorf("anomaly %v: %s %s, want a finite number", a["id"], key, toJSON(a[key]))
			}
		}
	}
	return nil
}

// seriesChecks holds the checks on a metric stream.
var seriesChecks = map[string]func(s metricStream, want any) error{
	"finite_count":     func(s metricStream, want any) error { return s.checkStatistic("finiteCount", want) },
	"finite_mean":      func(s metricStream, want any) error { return s.checkStatistic("finiteMean", want) },
	"non_finite_count": func(s metricStream, want any) error { return s.checkStatistic("nonFiniteCount", want) },
	"gaps":             func(s metricStream, want any) error { return s.checkStatistic("gaps", want) },
	"resets":           func(s metricStream, want any) error { return s.checkStatistic("resets", want) },
	"gap_at":           metricStream.gapAt,
	"delta_counts":     func(s metricStream, want any) error { return s.deltas("deltaCount", want) },
	"delta_sums":       func(s metricStream, want any) error { return s.deltas("deltaSum", want) },
	"increases":        func(s metricStream, want any) error { return s.deltas("deltaSum", want) },
	"quantile_p50":     func(s metricStream, want any) error { return s.quantile("p50", want) },
	"quantile_p90":     func(s metricStream, want any) error { return s.quantile("p90", want) },
	"quantile_p99":     func(s metricStream, want any) error { return s.quantile("p99", want) },
}

// checkSeries applies seriesChecks to each listed metric.
func checkSeries(r *run, want any) (failures []error) {
	list, _ := want.([]any)
	for _, entry := range list {
		w, _ := entry.(map[string]any)
		name := fmt.Sprint(w["metric"])
		streams, err := r.streams(name)
		if err != nil {
			return []error{err}
		}
		if len(streams) != 1 {
			failures = append(failures, fmt.Errorf("%s: %d streams, want 1", name, len(streams)))
			continue
		}

		for key, value := range w {
			check, known := seriesChecks[key]
			switch {
			case key == "metric":
			case !known:
				failures = append(failures, unknown("series "+key))
			default:
				if err := check(streams[0], value); err != nil {
					failures = append(failures, fmt.Errorf("%s %s: %w", name, key, err))
				}
			}
		}
	}
	return failures
}

func (s metricStream) checkStatistic(name string, want any) error {
	return errorUnless(same(s.Stats[name], want), "%s, want %s", toJSON(s.Stats[name]), toJSON(want))
}

// gapAt checks the timestamps of gaps, in Unix nanoseconds.
func (s metricStream) gapAt(want any) error {
	times := []string{}
	for _, p := range s.Points {
		if p.marked("GAP") {
			at, err := time.Parse(time.RFC3339Nano, fmt.Sprint(p["time"]))
			if err != nil {
				return err
			}

			times = append(times, strconv.FormatInt(at.UnixNano(), 10))
		}
	}
	return equal(times, want)
}

// deltas checks the delta of each point except gaps. null means unknown.
func (s metricStream) deltas(field string, want any) error {
	specs, _ := want.([]any)
	got := []any{}

	for _, p := range s.Points {
		if !p.marked("GAP") {
			got = append(got, p[field])
		}
	}
	return errorUnless(slices.EqualFunc(got, specs, same), "%s, want %s", toJSON(got), toJSON(want))
}

// quantile checks a quantile to within 5%. "no_data" requires it to be absent.
func (s metricStream) quantile(name string, want any) error {
	got, present := s.Stats[name].(float64)
	if want == "no_data" {
		return errorUnless(!present, "%v, want none", got)
	}

	spec, err := strconv.ParseFloat(fmt.Sprint(want), 64)
	if err != nil {
		return unknown("quantile " + toJSON(want))
	}
	return errorUnless(present && math.Abs(got-spec) <= 0.05*math.Abs(spec), "%s, want %v", toJSON(s.Stats[name]), spec)
}
