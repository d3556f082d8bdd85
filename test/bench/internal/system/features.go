package system

import (
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"time"
)

// fields is a request in the JSON form of protobuf, or the arguments of an MCP tool.
type fields = map[string]any

// feature is one read of stored telemetry, with its call in each interface that offers it.
type feature struct {
	title string
	// path and method are the REST path and the gRPC method. Both get request.
	path, method string
	request      fields
	// command has the arguments of the CLI.
	command []string
	// tool is the name of an MCP tool.
	tool      string
	arguments fields
	page      page
}

// page is a web page.
type page struct {
	path string
	// usable is a CSS selector for the element whose appearance makes the page usable.
	usable string
}

// storedData describes the telemetry that the features read.
type storedData struct {
	start, end time.Time
	// trace is the ID of a stored trace.
	trace []byte
}

// features returns the calls to measure. Each covers all stored data, unless its title says otherwise.
func features(d storedData) []feature {
	const (
		anomaly   = "triflow.anomaly.v1.AnomalyService."
		assembly  = "triflow.assembly.v1.AssemblyService."
		diagnosis = "triflow.diagnosis.v1.DiagnosisService."
		logs      = "triflow.logs.v1.LogsService."
		aggregate = "triflow.assembly.v1.StoreService.AggregateTraces"

		service = "svc-005"
		promQL  = "sum by (service_name) (rate(traces_span_metrics_calls_total[1m]))"
	)

	start, end := d.start.Format(time.RFC3339), d.end.Format(time.RFC3339)
	lastStart := d.end.Add(-20 * time.Second).Format(time.RFC3339)
	trace := hex.EncodeToString(d.trace)

	all := fields{"startTime": start, "endTime": end}
	last := fields{"startTime": lastStart, "endTime": end}
	ofService := fields{"service": service, "startTime": start, "endTime": end}
	steps := url.Values{"query": {promQL}, "start": {start}, "end": {end}, "step": {fmt.Sprint(d.end.Sub(d.start).Seconds() / 100)}}
	lastSteps := url.Values{"query": {promQL}, "start": {lastStart}, "end": {end}, "step": {"0.2"}}

	const rows, rowsOrNone = "tbody tr", "tbody tr, .empty"

	pageOf := func(path, usable string, parameters ...string) page {
		query := url.Values{"from": {start}, "to": {end}}
		for pair := range slices.Chunk(parameters, 2) {
			query.Set(pair[0], pair[1])
		}
		return page{path + "?" + query.Encode(), usable}
	}
	withRange := func(command ...string) []string { return append(command, "--start", start, "--end", end) }
	search := func(title, signal, method, query string) feature {
		return feature{
			title: title, path: "/api/v1/" + signal, method: method, request: fields{"query": query, "startTime": start, "endTime": end},
			command: []string{"search", signal, query}, tool: "search_" + signal, arguments: fields{"query": query, "start": start, "end": end},
			page: pageOf("/"+signal, rowsOrNone, "q", query),
		}
	}

	return []feature{
		{
			title: "Services", path: "/api/v1/services", method: assembly + "ListServices", request: all,
			command: withRange("services", "show"), tool: "list_services", arguments: fields{"start": start, "end": end},
			page: pageOf("/", rows),
		},
		{
			title: "One service", path: "/api/v1/services/" + service, method: assembly + "GetService", request: ofService,
			command: withRange("services", "show", service), tool: "get_service", arguments: fields{"service": service, "start": start, "end": end},
			page: pageOf("/services/"+service, ".stats"),
		},
		{
			title: "Service map", path: "/api/v1/graph", method: assembly + "GetGraph", request: all,
			command: withRange("services", "graph"), page: pageOf("/map", ".map-node"),
		},
		{title: "Charges", path: "/api/v1/charges", method: assembly + "ListCharges", request: all, command: withRange("services", "charges")},
		{title: "Entities", path: "/api/v1/entities", method: assembly + "ListEntities", request: all, command: withRange("services", "entities")},
		{title: "Instrumentation", path: "/api/v1/instrumentation", method: assembly + "CheckInstrumentation", request: all},
		{
			title: "Trace by ID", path: "/api/v1/traces/" + trace, method: assembly + "GetTrace", request: fields{"trace_id": trace},
			command: []string{"trace", trace}, tool: "get_trace", arguments: fields{"trace_id": trace},
			page: page{"/traces/" + trace, "[role=treeitem]"},
		},
		search("Traces of a service", "traces", assembly+"SearchTraces", "service="+service),
		search("Traces with a word, no match", "traces", assembly+"SearchTraces", "absent"),
		search("Traces with digits in a value, no match", "traces", assembly+"SearchTraces", "url.path=*9999999*"),
		search("Traces with a negation, no match", "traces", assembly+"SearchTraces", "k8s.namespace.name!=prod"),
		search("Traces with a negated root, no match", "traces", assembly+"SearchTraces", "root.service!=svc-*"),
		{title: "Flame graph", path: "/api/v1/flame-graph", method: assembly + "GetFlameGraph", request: fields{"traces": ofService}},
		{title: "Bottlenecks", path: "/api/v1/bottlenecks", method: assembly + "GetBottlenecks", request: fields{"traces": ofService}},
		{title: "Count of spans", path: "/api/v1/aggregate", method: aggregate, request: fields{"traces": all}},
		{
			title: "Count of traces", path: "/api/v1/aggregate", method: aggregate, request: fields{"traces": all, "unit": "AGGREGATE_UNIT_TRACES"},
			page: pageOf("/traces", ".facet-count"),
		},
		search("Logs of a service", "logs", logs+"SearchLogs", "service="+service),
		search("Logs with a word, no match", "logs", logs+"SearchLogs", "absent"),
		{title: "Count of logs", path: "/api/v1/aggregate-logs", method: logs + "AggregateLogs", request: fields{"logs": all}},
		{title: "Log templates", path: "/api/v1/log-templates", method: logs + "ListTemplates", page: pageOf("/logs", rows, "view", "templates")},
		{title: "Log sequences", path: "/api/v1/log-sequences", method: logs + "ListSequences", request: all},
		{
			title: "PromQL, 100 steps", path: "/prometheus/api/v1/query_range?" + steps.Encode(),
			tool: "query_metrics", arguments: fields{"query": promQL, "start": start, "end": end},
			page: pageOf("/explore", "canvas", "expr", promQL),
		},
		{title: "PromQL, 100 steps in the last 20 s", path: "/prometheus/api/v1/query_range?" + lastSteps.Encode()},
		{title: "Metric names", path: "/prometheus/api/v1/label/__name__/values", page: pageOf("/explore", rows)},
		{title: "Anomalies", path: "/api/v1/anomalies", method: anomaly + "ListAnomalies", request: all},
		{
			title: "Incidents", path: "/api/v1/incidents", method: diagnosis + "ListIncidents",
			command: []string{"incidents", "list"}, tool: "list_incidents", arguments: fields{},
		},
		{
			title: "Diff of the last 20 s", path: "/api/v1/diff", method: diagnosis + "Diff", request: last,
			command: []string{"diff", "--start", lastStart, "--end", end}, tool: "diff", arguments: fields{"start": lastStart, "end": end},
		},
		{
			title: "Diagnosis of the last 20 s", path: "/api/v1/diagnosis", method: diagnosis + "Diagnose", request: last,
			command: []string{"diagnose", "--start", lastStart, "--end", end}, tool: "diagnose", arguments: fields{"start": lastStart, "end": end},
		},
	}
}
