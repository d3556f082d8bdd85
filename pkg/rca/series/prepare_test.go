package series

import (
	"slices"
	"testing"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func preparedValues(kind symptom.Kind, all ...evidence.Series) []float64 {
	var values []float64
	for _, p := range Prepare(&evidence.Snapshot{Series: all}) {
		if p.Kind == kind {
			values = append(values, p.Values...)
		}
	}
	return values
}

func TestErrorRateIsRatioIfItCountsWholeRequests(t *testing.T) {
	for value, want := range map[float64]bool{0.25: true, 0.3: false} {
		all := []evidence.Series{gauge("error_rate", constant(value)), gauge("requests", constant(8))}
		if got := Prepare(&evidence.Snapshot{Series: all})[0].Ratio; got != want {
			t.Errorf("%v of 8 requests: ratio = %t, want %t", value, got, want)
		}
	}
}

func TestPrepare(t *testing.T) {
	points := func(name string, values ...float64) evidence.Series {
		s := gauge(name, constant(0))
		s.Times, s.Values = s.Times[:len(values)], values
		return s
	}
	status := func(code string, milliseconds float64, counts ...float64) evidence.Series {
		s := points("http.server.duration", milliseconds, milliseconds)
		s.Unit, s.Counts, s.Attributes = "ms", counts, map[string]string{"http.status_code": code}
		return s
	}
	region := func(name string, values ...float64) evidence.Series {
		s := points("jvm.memory.used", values...)
		s.Attributes = map[string]string{"jvm.memory.pool.name": name}
		return s
	}
	histogram := []evidence.Series{status("200", 1000, 3, 1), status("404", 1000, 1, 1), status("503", 3000, 0, 2)}

	for name, test := range map[string]struct {
		series []evidence.Series
		kind   symptom.Kind
		want   []float64
	}{
		"errors from status":     {histogram, symptom.Errors, []float64{0, 0.5}},
		"latency of all codes":   {histogram, symptom.Latency, []float64{1, 2}},
		"traffic from counts":    {histogram, symptom.TrafficUp, []float64{4, 4}},
		"idle is not down":       {[]evidence.Series{points("availability", 100, 0, 75, 0), points("requests", 4, 0, 4, 4)}, symptom.Errors, []float64{0, 0.25, 1}},
		"heap regions":           {[]evidence.Series{region("eden", 1, 8), region("old", 40, 41)}, symptom.Memory, []float64{41, 49}},
		"error count":            {[]evidence.Series{points("errors", 0, 2), points("requests", 4, 8)}, symptom.Errors, []float64{0, 0.25}},
		"unrelated errors":       {[]evidence.Series{points("errors", 0, 20), points("requests", 4, 8)}, symptom.Errors, []float64{0, 20}},
		"rising latency":         {[]evidence.Series{points("response_time", 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11)}, symptom.Latency, []float64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}},
		"never measured":         {[]evidence.Series{points("success_rate", 0, 0)}, symptom.Errors, nil},
		"shared node":            {[]evidence.Series{points("nodeCpu", 1), points("system.cpu.usage", 2), points("cpu", 3)}, symptom.CPU, []float64{3}},
		"only the system metric": {[]evidence.Series{points("system.cpu.usage", 2)}, symptom.CPU, []float64{2}},
		"counter as a gauge":     {[]evidence.Series{points("cpu_seconds_total", 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10)}, symptom.CPU, slices.Repeat([]float64{1}, 10)},
	} {
		if got := preparedValues(test.kind, test.series...); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
