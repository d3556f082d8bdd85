package dataset

import (
	"path/filepath"
	"strings"
	"time"

	"github.com/triflow/triflow/test/eval/rca/grade"
)

const (
	// re1Samples is the number of samples that are sent before and after the injection.
	re1Samples           = 300
	perSecondBatchPeriod = 10 * time.Second
)

// tick returns the time of a sample in a data set that has no timestamps.
func tick(n int) time.Time { return time.Date(2023, time.June, 1, 12, 0, n, 0, time.UTC) }

// re1Set converts directories with case.json, normal.csv.gz and anomalous.csv.gz, whose columns are
// named SERVICE_METRIC.
func re1Set(dir string) Set {
	s := Set{Name: filepath.Base(dir), Cases: casesWith(dir, "*/case.json", loadRE1)}
	for _, c := range casesWith(dir, "*/case.json", loadRE1Normal) {
		c.Name += "_normal"
		s.Cases = append(s.Cases, c)
	}
	return s
}

func loadRE1(dir string) (*Data, error) {
	var label struct {
		Type  string                   `json:"fault_type"`
		Cause struct{ Service string } `json:"root_cause"`
	}
	if err := readJSON(filepath.Join(dir, "case.json"), &label); err != nil {
		return nil, err
	}

	normal, err := ReadTable(dir, "normal.csv.gz")
	if err != nil {
		return nil, err
	}

	anomalous, err := ReadTable(dir, "anomalous.csv.gz")
	if err != nil {
		return nil, err
	}

	normal.Rows = normal.Rows[max(0, len(normal.Rows)-re1Samples):]
	anomalous.Rows = anomalous.Rows[:min(len(anomalous.Rows), re1Samples)]
	b := newBuilder(perSecondBatchPeriod)
	addRE1Samples(b, normal, -len(normal.Rows))
	addRE1Samples(b, anomalous, 0)

	kind := map[string]string{"cpu": "cpu", "mem": "memory"}[label.Type]
	return b.finish(grade.Truth{Faults: []grade.Fault{{Name: label.Type, Service: label.Cause.Service, Kind: kind, Start: tick(0), End: b.end}}})
}

func loadRE1Normal(dir string) (*Data, error) {
	normal, err := ReadTable(dir, "normal.csv.gz")
	if err != nil {
		return nil, err
	}

	b := newBuilder(perSecondBatchPeriod)
	addRE1Samples(b, normal, 0)
	return b.finish(grade.Truth{})
}

func addRE1Samples(b *builder, t Table, firstTick int) {
	metrics := map[string]metric{
		"cpu":     {name: "container.cpu.usage", unit: "{cpu}", scale: 0.01},
		"mem":     {name: "container.memory.usage", unit: "By", scale: 1e6},
		"load":    requestRate(),
		"latency": serverDuration(),
	}
	for column, header := range t.Header {
		service, name, found := strings.Cut(header, "_")
		if !found { // a time column
			continue
		}

		m, known := metrics[name]
		if !known {
			m.name = name
		}

		for i, row := range t.Rows {
			b.gauge(resource{service: service}, m, tick(firstTick+i), Number(row[column]))
		}
	}
}

// loadPyMicro converts case.json and metrics.csv.gz, which has a tick and one latency per service.
func loadPyMicro(dir string) (*Data, error) {
	var label struct {
		Tick  int                      `json:"anomaly_tick"`
		Cause struct{ Service string } `json:"root_cause"`
	}
	if err := readJSON(filepath.Join(dir, "case.json"), &label); err != nil {
		return nil, err
	}

	t, err := ReadTable(dir, "metrics.csv.gz")
	if err != nil {
		return nil, err
	}

	b, latency := newBuilder(perSecondBatchPeriod), metric{name: serverDuration().name} // the units are unknown
	for i, row := range t.Rows {
		for column := 1; column < len(row); column++ {
			b.gauge(resource{service: t.Header[column]}, latency, tick(i), Number(row[column]))
		}
	}
	return b.finish(grade.Truth{Faults: []grade.Fault{{Name: "latency", Service: label.Cause.Service, Start: tick(label.Tick), End: b.end}}})
}
