//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// result is what the public API returns for a stopped workload.
type result struct {
	*workload
	fault fault

	// defects describes the traces that are returned incorrectly, by trace ID.
	defects map[string]defect
	// These are the differences from the numbers that were sent.
	aggregateError, logError, templateError, ledgerError, requestError int

	// extraSpans counts the spans of the additional traces that fault.keepsMore allows.
	extraSpans int

	incidents, plans int
	// wantPlans counts the live incidents. One that is found long after its traffic has ended has no plan.
	wantPlans int
}

// defect is a must-keep trace that is lost, split or doubled, or another trace that is unexpected.
type defect struct{ kind, detail string }

func (r *result) count(kind string) (n int) {
	for _, d := range r.defects {
		if d.kind == kind {
			n++
		}
	}
	return n
}

// checkDrained returns nil once all accepted items are done and no spans are pending.
func (w *workload) checkDrained(ctx context.Context, instances int) error {
	var ledger ingestionv1.GetLedgerResponse
	if err := w.client.get(ctx, w.tenant, "/api/v1/ingestion/ledger", &ledger); err != nil {
		return err
	}

	errs := []error{expect("ingestion instances", int(ledger.GetCoverage().GetInstances())-len(ledger.GetCoverage().GetUnreachable()), instances)}
	for _, s := range ledger.GetSignals() {
		errs = append(errs, expect(s.GetSignal().String()+" done", s.GetDone(), s.GetAccepted()), expect("pending", s.GetOutcomes().GetPending(), 0))
	}
	return errors.Join(errs...)
}

// timeRange returns query parameters that cover the workload.
func (w *workload) timeRange(prefix string) string {
	format := func(t time.Time) string { return url.QueryEscape(t.UTC().Format(time.RFC3339)) }
	return fmt.Sprintf("%[1]sstart_time=%[2]s&%[1]send_time=%[3]s", prefix, format(w.start.Add(-2*history)), format(time.Now().Add(time.Minute)))
}

// readTraces reads the must-keep traces that started from the given time by ID. It retries errors,
// because it runs during the next fault.
func (w *workload) readTraces(ctx context.Context, from time.Time) (map[string]traceSize, error) {
	sizes := map[string]traceSize{}
	for id, at := range w.mustKeep {
		if at.Before(from) {
			continue
		}

		size, err := w.readTrace(ctx, id)
		for deadline := time.Now().Add(awaitTimeout); err != nil; size, err = w.readTrace(ctx, id) {
			if time.Now().After(deadline) || ctxtime.Sleep(ctx, pollInterval) != nil {
				return nil, err
			}
		}

		sizes[id] = size
	}
	return sizes, nil
}

// traceSize is the number of spans and of distinct span IDs in a response.
type traceSize struct{ spans, distinct int }

// findDefects searches for all traces and adds the defects in the results and in sizes, which may be nil.
func (r *result) findDefects(ctx context.Context, sizes map[string]traceSize) error {
	spans, listed := map[string]int{}, map[string]int{}
	for token, more := "", true; more; more = token != "" {
		var page assemblyv1.SearchTracesResponse
		if err := r.client.get(ctx, r.tenant, "/api/v1/traces?page_size=200&page_token="+url.QueryEscape(token), &page); err != nil {
			return err
		}

		for _, s := range page.GetTraces() {
			spans[s.GetTraceId()] = int(s.GetSpanCount())
			listed[s.GetTraceId()]++
		}

		token = page.GetNextPageToken()
	}

	for id, at := range r.mustKeep {
		got, read := sizes[id]
		if !read {
			got = traceSize{spans[id], spans[id]}
		}

		detail := fmt.Sprintf("sent at %s, listed %d times with %d spans, read with %d spans, %d distinct", at.Format(time.StampMilli), listed[id], spans[id], got.spans, got.distinct)
		switch {
		case listed[id] == 0 || got.spans == 0:
			r.defects[id] = defect{"lost", detail}
		case min(spans[id], got.distinct) < spansPerTrace:
			r.defects[id] = defect{"split", detail}
		case max(spans[id], got.spans) > spansPerTrace || listed[id] > 1:
			r.defects[id] = defect{"doubled", detail}
		}
		delete(listed, id)
	}

	r.extraSpans = 0
	for id := range listed {
		if r.fault.keepsMore {
			r.extraSpans += spans[id]
		} else {
			r.defects[id] = defect{"unexpected", "the policies drop it"}
		}
	}
	return nil
}

func (w *workload) readTrace(ctx context.Context, id string) (size traceSize, err error) {
	var trace assemblyv1.GetTraceResponse
	if err := w.client.get(ctx, w.tenant, "/api/v1/traces/"+id, &trace); err != nil && statusOf(err) != http.StatusNotFound {
		return size, err
	}

	ids := map[string]bool{}
	for _, resource := range trace.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				ids[string(s.GetSpanId())] = true
				size.spans++
			}
		}
	}

	size.distinct = len(ids)
	return size, nil
}

// readAggregates counts the stored spans and log records.
func (r *result) readAggregates(ctx context.Context) error {
	var (
		spans     assemblyv1.AggregateTracesResponse
		records   logsv1.AggregateLogsResponse
		templates logsv1.ListTemplatesResponse
	)
	err := errors.Join(
		r.client.get(ctx, r.tenant, "/api/v1/aggregate?group_by=service", &spans),
		r.client.get(ctx, r.tenant, "/api/v1/aggregate-logs?group_by=service&"+r.timeRange("logs."), &records),
		r.client.get(ctx, r.tenant, "/api/v1/log-templates", &templates),
	)
	r.aggregateError, r.logError, r.templateError = -len(r.mustKeep)*spansPerTrace-r.extraSpans, -r.records, -r.records
	for _, g := range spans.GetGroups() {
		r.aggregateError += int(g.GetKept())
	}

	for _, g := range records.GetGroups() {
		r.logError += int(g.GetCount())
	}

	for _, t := range templates.GetTemplates() {
		r.templateError += int(t.GetCount())
	}
	return err
}

func (r *result) readLedger(ctx context.Context) error {
	var ledger assemblyv1.GetLedgerResponse
	err := r.client.get(ctx, r.tenant, "/api/v1/ledger", &ledger)
	r.ledgerError = int(ledger.GetReceived()) - r.traces*spansPerTrace
	return err
}

// readSpanMetrics reads the number of requests, of which each trace has two.
func (r *result) readSpanMetrics(ctx context.Context) error {
	var list assemblyv1.ListServicesResponse
	err := r.client.get(ctx, r.tenant, "/api/v1/services?"+r.timeRange(""), &list)
	r.requestError = -2 * r.traces
	for _, s := range list.GetServices() {
		r.requestError += int(s.GetRed().GetRequests())
	}
	return err
}

func (w *workload) countIncidents(ctx context.Context) (int, error) {
	var list diagnosisv1.ListIncidentsResponse
	err := w.client.get(ctx, w.tenant, "/api/v1/incidents", &list)
	return len(list.GetIncidents()), err
}

func (r *result) readIncidents(ctx context.Context) error {
	var list diagnosisv1.ListIncidentsResponse
	err := r.client.get(ctx, r.tenant, "/api/v1/incidents", &list)
	r.incidents, r.wantPlans = len(list.GetIncidents()), 0
	for _, incident := range list.GetIncidents() {
		if incident.GetLive() {
			r.wantPlans++
		}
	}
	return err
}

func (w *workload) countPlans(ctx context.Context) (int, error) {
	var list remediationv1.ListRemediationsResponse
	err := w.client.get(ctx, w.tenant, "/api/v1/remediations", &list)
	return len(list.GetRemediations()), err
}

const tableHeader = `| Fault | Must-keep traces | Lost | Split | Doubled | Aggregate | Logs | Templates | Ledger | Span metrics | Incidents | Plans |
|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|`

// String returns a row of the table.
func (r *result) String() string {
	percent := func(difference, total int) string {
		if difference == 0 {
			return "0"
		}
		return fmt.Sprintf("%+.2f%%", 100*float64(difference)/float64(total))
	}
	return fmt.Sprintf("| %s | %d | %d | %d | %d | %s | %s | %s | %s | %s | %d | %d |", r.fault.name, len(r.mustKeep),
		r.count("lost"), r.count("split"), r.count("doubled"),
		percent(r.aggregateError, len(r.mustKeep)*spansPerTrace), percent(r.logError, r.records), percent(r.templateError, r.records),
		percent(r.ledgerError, r.traces*spansPerTrace), percent(r.requestError, 2*r.traces), r.incidents, r.plans)
}
