// Package alerts diagnoses the alerts of other systems in the background. It never writes incidents.
package alerts

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// interval is the time between two analyses of a tenant, however many alerts it has.
	interval = 10 * time.Second
	// batchWidth is the range of focus times that share an analysis.
	batchWidth = 2 * time.Minute
	// margin is analyzed before and after a batch. A recent alert is analyzed at once, and again when
	// its margin has passed.
	margin          = 3 * time.Minute
	analysisTimeout = 2 * time.Minute
	// maxIncidentGap is the longest time between an alert's focus time and a matching incident. Rules
	// commonly average over 5 minutes, so they fire for that long after a fault.
	maxIncidentGap = 5 * time.Minute
)

// Analyzer is implemented by ondemand.Analyzer.
type Analyzer interface {
	Extent(context.Context) (evidence.Range, error)
	Survey(context.Context, evidence.Range) ([]evidence.Entity, *diagnosisv1.DiagnoseResponse, error)
}

// Diagnoser analyzes stored alerts. Its methods must not be called concurrently.
type Diagnoser struct {
	Log      *slog.Logger
	Now      func() time.Time
	Analyzer Analyzer
	Facts    FactReader
	Store    *store.Store
}

// Run calls Step periodically until ctx is done.
func (d *Diagnoser) Run(ctx context.Context) {
	for range ctxtime.Ticks(ctx, interval) {
		d.Step(ctx)
	}
}

// Step runs at most one analysis for each tenant. A failed one is repeated by the next call.
func (d *Diagnoser) Step(ctx context.Context) {
	for _, name := range d.Store.AlertTenants() {
		if err := d.diagnoseBatch(tenant.NewContext(ctx, name), name); err != nil && ctx.Err() == nil {
			d.Log.Warn("failed to diagnose alerts", "tenant", name, "error", err)
		}
	}
}

// diagnoseBatch analyzes the latest alert that is due, with those that began shortly before it.
func (d *Diagnoser) diagnoseBatch(ctx context.Context, name string) error {
	now := d.Now()
	due, _, err := d.Store.ListAlerts(name, "", store.MaxAlerts, func(a *diagnosisv1.Alert) bool { return isDue(a, now) })
	if err != nil || len(due) == 0 {
		return err
	}

	end := settleTime(due[0])
	for _, a := range due[1:] {
		if t := settleTime(a); t.After(end) {
			end = t
		}
	}
	var batch []*diagnosisv1.Alert
	for _, a := range due {
		if end.Sub(settleTime(a)) <= batchWidth {
			batch = append(batch, a)
		}
	}

	r := evidence.Range{Start: evidence.TimeOf(end.Add(-batchWidth - 2*margin)), End: evidence.TimeOf(end)}
	entities, found, err := d.analyze(ctx, r)
	if err != nil {
		return err
	}

	subjects := make([]string, len(batch))

	for n, a := range batch {
		a.AnalysisTime = timestamppb.New(now)
		a.Diagnosis = nil
		a.ServiceId, subjects[n], a.Reason = findEntity(entities, a.GetLabels())
		if a.GetServiceId() != "" {
			a.Diagnosis, a.Reason = selectFault(found, a.GetServiceId(), matchedCause(d.Store.View(name), a))
		}
	}

	d.addFacts(ctx, batch, subjects, now)

	return d.Store.MergeAlerts(name, batch, func(stored, next *diagnosisv1.Alert) *diagnosisv1.Alert {
		if stored == nil { // deleted during the analysis
			return nil
		}

		next = proto.CloneOf(next)
		next.EndTime = stored.GetEndTime()
		return next
	})
}

// settleTime returns the end of the time range that the diagnosis of an alert covers.
func settleTime(a *diagnosisv1.Alert) time.Time { return a.GetFocusTime().AsTime().Add(margin) }

// isDue reports whether an alert has not been analyzed, or only before a settle time that has passed.
func isDue(a *diagnosisv1.Alert, now time.Time) bool {
	if a.GetAnalysisTime() == nil {
		return true
	}

	settled := settleTime(a)
	return a.GetAnalysisTime().AsTime().Before(settled) && !now.Before(settled)
}

// analyze returns the entities and faults in the part of r that has telemetry. It recovers from a
// panic, because the same stored alert would otherwise crash the process after every restart.
func (d *Diagnoser) analyze(ctx context.Context, r evidence.Range) (entities []evidence.Entity, found *diagnosisv1.DiagnoseResponse, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("analysis panicked: %v\n%s", p, debug.Stack())
		}
	}()

	ctx, cancel := context.WithTimeout(ctx, analysisTimeout)
	defer cancel()

	extent, err := d.Analyzer.Extent(ctx)
	r.End = min(r.End, extent.End)
	if err != nil || r.End <= r.Start {
		return nil, nil, err
	}

	return d.Analyzer.Survey(ctx, r)
}

// selectFault returns a summary of the fault that affects an entity, or else the reason why there is none. Among
// several, it prefers the fault with the given cause.
func selectFault(found *diagnosisv1.DiagnoseResponse, id, cause string) (fault *diagnosisv1.Incident, reason string) {
	if report.FirstCause(found.GetDiagnosis()) == nil {
		return nil, found.GetDiagnosis().GetTitle() + "."
	}

	for _, i := range append([]*diagnosisv1.Incident{found.GetDiagnosis()}, found.GetConcurrent()...) {
		own := report.FirstCause(i).GetServiceId()

		if affects := own == id || slices.Contains(i.GetServiceIds(), id); affects && (fault == nil || own == cause) {
			fault = i
		}
	}

	if fault == nil {
		return nil, "The faults at that time do not affect this entity."
	}

	fault = report.Summary(fault)
	fault.View = nil

	return fault, ""
}

// matchedCause returns the cause of the incident of an alert, or "".
func matchedCause(view store.View, a *diagnosisv1.Alert) string {
	id := MatchIncident(view, a)

	for _, e := range view.Entries {
		if e.ID == id {
			return e.Cause
		}
	}
	return ""
}

// findEntity returns the ID of the entity that the labels of an alert identify, or else the reason why
// there is none. The most specific label decides, because the others may describe an exporter.
// subject is that ID, or else the name that several entities share.
func findEntity(entities []evidence.Entity, labels map[string]string) (id, subject, reason string) {
	agrees := func(label, value string) bool { return labels[label] == "" || value == "" || labels[label] == value }
	host, _, _ := net.SplitHostPort(labels["instance"]) // empty without a port
	names := []string{
		labels["pod"], entity.WorkloadName(labels["pod"]), labels["service_name"], labels["service"], labels["app"], labels["instance"],
		strings.TrimPrefix(labels["job"], labels["namespace"]+"/"), labels["node"], host,
	}
	for _, label := range []string{"deployment", "statefulset", "daemonset"} {
		if workload := labels[label]; workload != "" {
			names = []string{workload}
			break
		}
	}

	for _, name := range names {
		var ids []string
		for _, e := range entities {
			if hasName(e, name) && agrees("namespace", e.Namespace) && agrees("cluster", e.Cluster) {
				ids = append(ids, e.ID)
			}
		}

		if environment := environmentOf(labels); len(ids) > 1 && environment != "" {
			ids = slices.DeleteFunc(ids, func(id string) bool { return entity.ParseService(id).Environment != environment })
		}

		if len(ids) == 1 {
			return ids[0], ids[0], ""
		} else if len(ids) > 1 {
			return "", name, "The labels match several entities named " + name + ". Add a namespace, environment or pod label to the rule."
		}
	}
	return "", "", "The labels match no entity that had telemetry when the alert began. A label such as service, job or deployment must name one, and namespace and cluster must agree."
}

// hasName reports whether name is the name of e or the ID of one of its instances.
func hasName(e evidence.Entity, name string) bool {
	if entity.ServiceName(e.ID) == name {
		return true
	}

	for _, instance := range e.Instances {
		if instance.ID == name {
			return true
		}
	}
	return false
}

// MatchIncident returns the ID of the incident that affects the entity and route of an alert and is nearest to
// its focus time, or "". An incident that the entity causes takes precedence. It is evaluated for each
// read, so it follows incidents that open or change later.
func MatchIncident(view store.View, a *diagnosisv1.Alert) (id string) {
	focus := evidence.TimeOf(a.GetFocusTime().AsTime())
	nearest := 2 * maxIncidentGap
	for _, e := range view.Entries {
		fault := e.Fault
		if e.Dismissed != 0 {
			fault.End = e.Dismissed
		} else if e.Ongoing {
			fault.End = max(fault.End, focus)
		}

		gap := max(0, fault.Start.Sub(focus), focus.Sub(fault.End))
		endedBefore := a.GetEndTime() != nil && a.GetEndTime().AsTime().Before(fault.Start.UTC())
		if gap > maxIncidentGap || endedBefore || !concerns(e, a) {
			continue
		}

		if e.Cause != a.GetServiceId() {
			gap += maxIncidentGap
		}
		if gap <= nearest {
			id, nearest = e.ID, gap
		}
	}
	return id
}
