package dataset

import (
	"errors"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/test/eval/rca/grade"
)

const (
	nezhaFaultDuration = 3 * time.Minute
	nezhaBatchPeriod   = 10 * time.Second
)

// nezha converts a directory with case.json and the optional files metrics.csv.gz, entry.csv.gz,
// edges.csv.gz, traces.csv.gz and logs.csv.gz.
type nezha struct {
	// raw keeps the column names, and omits units, span kinds, severities and the metrics of the
	// entry point and the edges.
	raw bool
	// history adds the fault-free minute of traces and logs before all other data.
	history bool
	// shift is added to the times of spans and log records.
	shift time.Duration
}

func nezhaSets(dir string) []Set {
	name := filepath.Base(dir)
	cases := func(n nezha) []Case { return casesWith(dir, "*/case.json", n.load) }
	return []Set{
		{Name: name, Cases: append(cases(nezha{}), casesWith(dir, "normal-*/metrics.csv.gz", nezha{}.loadNormal)...)},
		variant(name+"-raw", cases(nezha{raw: true})),
		variant(name+"-history", cases(nezha{history: true})),
	}
}

func (n nezha) load(dir string) (*Data, error) {
	truth, err := nezhaTruth(dir)
	if err != nil {
		return nil, err
	}

	b := newBuilder(nezhaBatchPeriod)
	if err := n.addAll(b, dir); err != nil {
		return nil, err
	}

	truth.Start, truth.End = b.start, b.end
	if n.history {
		if err := n.addHistory(b, filepath.Dir(dir)); err != nil {
			return nil, err
		}
	}
	return b.finish(truth)
}

// addHistory adds the fault-free minute of the same day, or else of the next day that has one.
func (n nezha) addHistory(b *builder, dir string) error {
	for _, file := range glob(dir, "normal-*/traces.csv.gz") {
		normal, recorded := filepath.Dir(file), newBuilder(nezhaBatchPeriod)
		if filepath.Base(normal) < "normal-"+b.start.UTC().Format(time.DateOnly) {
			continue
		}

		err := n.addSpans(recorded, normal)
		n.shift = b.start.Sub(recorded.end)
		return errors.Join(err, n.addSpans(b, normal), n.addLogs(b, normal))
	}
	return nil
}

func (n nezha) loadNormal(dir string) (*Data, error) {
	b := newBuilder(nezhaBatchPeriod)
	unlabeled, err := nezhaUnlabeled(filepath.Dir(dir))
	if err := errors.Join(err, n.addAll(b, dir)); err != nil {
		return nil, err
	}
	return b.finish(grade.Truth{Ungraded: unlabeled, Interval: time.Minute})
}

func nezhaTruth(dir string) (grade.Truth, error) {
	var label struct {
		Start  time.Time                `json:"inject_time"`
		Type   string                   `json:"fault_type"`
		Cause  struct{ Service string } `json:"root_cause"`
		Others []int64                  `json:"other_injections_unix"`
	}
	if err := readJSON(filepath.Join(dir, "case.json"), &label); err != nil {
		return grade.Truth{}, err
	}

	fault := nezhaFault(label.Start)
	fault.Name, fault.Service = label.Type, label.Cause.Service
	switch label.Type {
	case "cpu_contention", "cpu_consumed":
		fault.Kind = "cpu"
	case "network_delay":
		fault.Kind = "queueing"
	case "return", "exception":
		fault.Kind, fault.Also = "changed_code_path", []string{fault.Service + "/errors"}
	}

	ungraded, err := nezhaUnlabeled(filepath.Dir(dir))
	for _, start := range label.Others {
		ungraded = append(ungraded, nezhaFault(time.Unix(start, 0)))
	}
	return grade.Truth{Faults: []grade.Fault{fault}, Ungraded: ungraded, Interval: time.Minute}, err
}

func nezhaFault(start time.Time) grade.Fault {
	return grade.Fault{Start: start, End: start.Add(nezhaFaultDuration)}
}

// nezhaUnlabeled returns the injections that the authors of the data set did not label.
func nezhaUnlabeled(dir string) ([]grade.Fault, error) {
	t, err := readOptionalTable(dir, "unlabelled.csv")
	var faults []grade.Fault
	for _, row := range t.Rows {
		firstSample, err := time.Parse("2006-01-02 15:04", row[0]+" "+row[1])
		if err != nil {
			return nil, err
		}

		faults = append(faults, nezhaFault(firstSample.Add(-time.Minute)))
	}
	return faults, err
}

func (n nezha) addAll(b *builder, dir string) error {
	err := errors.Join(n.addPodMetrics(b, dir), n.addSpans(b, dir), n.addLogs(b, dir))
	if n.raw {
		return err
	}
	return errors.Join(err, n.addEntryMetrics(b, dir), n.addEdgeMetrics(b, dir))
}

// metrics returns the metric of each column.
func (n nezha) metrics(header []string) []metric {
	network := metric{name: "k8s.pod.network.io", unit: "By/s"}
	known := map[string]metric{
		"CpuUsage(m)":             {name: "k8s.pod.cpu.usage", unit: "{cpu}", scale: 1e-3},
		"CpuUsageRate(%)":         percentage("k8s.pod.cpu_limit_utilization"),
		"MemoryUsage(Mi)":         {name: "k8s.pod.memory.usage", unit: "By", scale: 1 << 20},
		"MemoryUsageRate(%)":      percentage("k8s.pod.memory_limit_utilization"),
		"SyscallRead":             {name: "process.syscall.read"},
		"SyscallWrite":            {name: "process.syscall.write"},
		"NetworkReceiveBytes":     network.with("network.io.direction", "receive"),
		"NetworkTransmitBytes":    network.with("network.io.direction", "transmit"),
		"PodWorkload(Ops)":        requestRate(),
		"PodSuccessRate(%)":       percentage("http.server.request.success_ratio"),
		"SuccessRate(%)":          percentage("http.server.request.success_ratio"),
		"NodeCpuUsageRate(%)":     percentage("k8s.node.cpu.utilization"),
		"NodeMemoryUsageRate(%)":  percentage("k8s.node.memory.utilization"),
		"NodeNetworkReceiveBytes": {name: "k8s.node.network.io", unit: "By/s"},
	}
	for percentile, quantile := range quantiles() {
		column := "Latency" + strings.ToUpper(percentile) + "(s)"
		known[column] = serverDuration().with("quantile", quantile)
		known["PodServer"+column] = known[column]
		known["PodClient"+column] = metric{name: "http.client.request.duration", unit: "s"}.with("quantile", quantile)
	}

	metrics := make([]metric, len(header))
	for i, column := range header {
		if metrics[i] = known[column]; n.raw || metrics[i].name == "" {
			metrics[i] = metric{name: column}
		}
	}
	return metrics
}

func quantiles() map[string]string {
	return map[string]string{"p50": "0.5", "p90": "0.9", "p95": "0.95", "p99": "0.99"}
}

// addPodMetrics reads the columns unix, service, pod and one per metric.
func (n nezha) addPodMetrics(b *builder, dir string) error {
	t, err := readOptionalTable(dir, "metrics.csv.gz")
	metrics := n.metrics(t.Header)
	for _, row := range t.Rows {
		for i := 3; i < len(row); i++ {
			b.gauge(resource{service: row[1], pod: row[2]}, metrics[i], unixSeconds(row[0]), Number(row[i]))
		}
	}
	return err
}

// addEntryMetrics reads the columns unix and one per metric.
func (n nezha) addEntryMetrics(b *builder, dir string) error {
	t, err := readOptionalTable(dir, "entry.csv.gz")
	metrics := n.metrics(t.Header)
	for _, row := range t.Rows {
		for i := 1; i < len(row); i++ {
			b.gauge(resource{service: "ingress"}, metrics[i], unixSeconds(row[0]), Number(row[i]))
		}
	}
	return err
}

// addEdgeMetrics reads the columns unix, caller_callee, client median and server median.
func (nezha) addEdgeMetrics(b *builder, dir string) error {
	t, err := readOptionalTable(dir, "edges.csv.gz")
	for _, row := range t.Rows {
		caller, callee, _ := strings.Cut(row[1], "_")
		client := metric{name: "rpc.client.call.duration", unit: "s"}.with("quantile", "0.5", "peer.service", callee)
		server := metric{name: "rpc.server.call.duration", unit: "s"}.with("quantile", "0.5", "client.address", caller)
		b.gauge(resource{service: caller}, client, unixSeconds(row[0]), Number(row[2]))
		b.gauge(resource{service: callee}, server, unixSeconds(row[0]), Number(row[3]))
	}
	return err
}

// addSpans reads the columns trace, span, parent, service, pod, operation, start and end.
func (n nezha) addSpans(b *builder, dir string) error {
	t, err := readOptionalTable(dir, "traces.csv.gz")
	spans, resources := make([]*tracepb.Span, len(t.Rows)), make([]resource, len(t.Rows))
	for i, row := range t.Rows {
		start, startErr := strconv.ParseUint(row[6], 10, 64)
		end, endErr := strconv.ParseUint(row[7], 10, 64)
		if err := errors.Join(startErr, endErr); err != nil {
			return err
		}

		resources[i] = resource{service: row[3], pod: row[4]}
		spans[i] = &tracepb.Span{
			TraceId: traceID(row[0]), SpanId: spanID(row[1]), ParentSpanId: spanID(row[2]),
			Name: row[5], StartTimeUnixNano: start + uint64(n.shift), EndTimeUnixNano: end + uint64(n.shift),
		}
		b.span(resources[i], spans[i])
	}
	if !n.raw {
		inferKinds(spans, resources)
	}
	return err
}

// addLogs reads the columns time, service, pod, node, trace, span and message.
func (n nezha) addLogs(b *builder, dir string) error {
	t, err := readOptionalTable(dir, "logs.csv.gz")
	severity := regexp.MustCompile(`(?:^\S+ +|"severity": ?")(?i:(debug|info|warn|error))`)
	for _, row := range t.Rows {
		at, err := strconv.ParseUint(row[0], 10, 64)
		if err != nil {
			continue // a few records have a negative placeholder instead of a time
		}

		record := &logspb.LogRecord{TimeUnixNano: at + uint64(n.shift), TraceId: traceID(row[4]), SpanId: spanID(row[5]), Body: stringValue(row[6])}
		if match := severity.FindStringSubmatch(row[6]); match != nil && !n.raw {
			record.SeverityText = match[1]
		}
		b.log(resource{service: row[1], pod: row[2]}, record)
	}
	return err
}
