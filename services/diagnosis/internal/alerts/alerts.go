// Package alerts stores the alerts of other systems, and diagnoses them in the background. It never writes incidents.
package alerts

import (
	"context"
	"fmt"
	"hash/crc32"
	"log/slog"
	"runtime/debug"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// interval is the time between two batches of a tenant.
	interval = 5 * time.Second
	// batchWidth is the range of focus times in a batch. Its alerts about one subject share an analysis.
	batchWidth = time.Minute
	// maxAnalyses limits the subjects of a batch. The other alerts remain due.
	maxAnalyses = 10
	// margin is the time after an alert that its analysis may cover. A recent alert is analyzed at once, and again when
	// its margin has passed.
	margin = 3 * time.Minute
	// directoryTime is the time before an alert in which its entity must have had telemetry.
	directoryTime   = 10 * time.Minute
	analysisTimeout = 2 * time.Minute
)

// Analyzer is implemented by ondemand.Analyzer.
type Analyzer interface {
	Extent(context.Context) (evidence.Range, error)
	Entities(context.Context, evidence.Range) ([]evidence.Entity, error)
	Diagnose(ctx context.Context, r evidence.Range, service string) (*diagnosisv1.DiagnoseResponse, error)
}

// FactReader is implemented by facts.Reader.
type FactReader interface {
	Identities(ctx context.Context, end time.Time) ([]*diagnosisv1.Identity, error)
	FaultPeriod(ctx context.Context, scope diff.Scope, symptom diff.Tone, fired, until time.Time) (evidence.Range, error)
	ForAlert(context.Context, diff.Scope, evidence.Range) *diagnosisv1.Difference
}

// Diagnoser analyzes stored alerts. Its methods must not be called concurrently.
type Diagnoser struct {
	Log      *slog.Logger
	Now      func() time.Time
	Analyzer Analyzer
	Facts    FactReader
	Store    *store.Store

	// failures has the time of the latest failed analysis of each alert that is due, by tenant and ID.
	failures map[string]map[string]time.Time
	// pauses has the tenants whose alerts need not be read.
	pauses map[string]pause
}

// pause is a time in which no alert of a tenant becomes due or expires, unless the revision of the store changes.
type pause struct {
	revision uint64
	end      time.Time
}

// endBefore shortens p so that it ends when an alert next needs attention.
func (p *pause) endBefore(a *diagnosisv1.Alert) {
	if settled := settleTime(a); a.GetAnalysisTime().AsTime().Before(settled) && settled.Before(p.end) {
		p.end = settled
	}
	if expires := expiryTime(a); a.GetEndTime() == nil && expires.Before(p.end) {
		p.end = expires
	}
}

// Run calls Step periodically until ctx is done.
func (d *Diagnoser) Run(ctx context.Context) {
	for range ctxtime.Ticks(ctx, interval) {
		d.Step(ctx)
	}
}

// Step expires alerts, and analyzes at most one batch of each tenant. A failed analysis is repeated when
// the other alerts have had their turn.
func (d *Diagnoser) Step(ctx context.Context) {
	earlier := d.failures
	d.failures = map[string]map[string]time.Time{}

	pauses := d.pauses
	d.pauses = map[string]pause{}

	for _, name := range d.Store.AlertTenants() {
		if p := pauses[name]; p.revision == d.Store.AlertRevision(name) && d.Now().Before(p.end) {
			d.pauses[name] = p
			continue
		}

		if err := d.stepTenant(tenant.NewContext(ctx, name), name, earlier[name]); err != nil && ctx.Err() == nil {
			d.Log.Warn("failed to diagnose alerts", "tenant", name, "error", err)
		}
	}
}

// stepTenant recovers from a panic, because the same stored alert would otherwise crash the process after every restart.
func (d *Diagnoser) stepTenant(ctx context.Context, name string, failures map[string]time.Time) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("analysis panicked: %v\n%s", p, debug.Stack())
		}
	}()

	var expired []*diagnosisv1.Alert

	now := d.Now()
	nextStarts := map[string]*timestamppb.Timestamp{} // by fingerprint
	next := pause{revision: d.Store.AlertRevision(name), end: now.Add(expiry)}

	due, _, err := d.Store.ListAlerts(name, "", store.MaxAlerts, func(a *diagnosisv1.Alert) bool {
		if expire(a, nextStarts[a.GetFingerprint()], now) {
			expired = append(expired, a)
		}
		if a.GetFingerprint() != "" {
			nextStarts[a.GetFingerprint()] = a.GetStartTime()
		}

		next.endBefore(a)

		return isDue(a, now)
	})
	if err != nil {
		return err
	}

	if err := d.Store.MergeAlerts(name, expired, nil, mergeExpiry); err != nil {
		return err
	}
	if len(due) == 0 {
		d.pauses[name] = next
		return nil
	}

	d.failures[name] = map[string]time.Time{}
	for _, a := range due {
		d.failures[name][a.GetId()] = failures[a.GetId()]
	}

	return d.diagnoseBatch(ctx, latestBatch(leastRecentlyFailed(due, failures)), now)
}

// leastRecentlyFailed returns the alerts whose analysis has not failed or, if there are none, has not been tried for longest.
func leastRecentlyFailed(due []*diagnosisv1.Alert, failures map[string]time.Time) []*diagnosisv1.Alert {
	first := slices.MinFunc(due, func(a, b *diagnosisv1.Alert) int { return failures[a.GetId()].Compare(failures[b.GetId()]) })
	earliest := failures[first.GetId()]

	return slices.DeleteFunc(due, func(a *diagnosisv1.Alert) bool { return failures[a.GetId()].After(earliest) })
}

// attempt calls analyze. If that fails or panics, the alerts wait for the others.
func (d *Diagnoser) attempt(ctx context.Context, alerts []*diagnosisv1.Alert, now time.Time, analyze func() error) error {
	hasSucceeded := false

	defer func() {
		for _, a := range alerts {
			if !hasSucceeded {
				d.failures[tenant.FromContext(ctx)][a.GetId()] = now
			}
		}
	}()

	err := analyze()
	hasSucceeded = err == nil

	return err
}

// settleTime returns the end of the time range that the diagnosis of an alert may cover.
func settleTime(a *diagnosisv1.Alert) time.Time { return a.GetFocusTime().AsTime().Add(margin) }

// isDue reports whether an alert has not been analyzed, or only before a settle time that has passed.
func isDue(a *diagnosisv1.Alert, now time.Time) bool {
	if a.GetAnalysisTime() == nil {
		return true
	}

	settled := settleTime(a)
	return a.GetAnalysisTime().AsTime().Before(settled) && !now.Before(settled)
}

// latestBatch returns the latest of some alerts, followed by the alerts that began shortly before it.
func latestBatch(due []*diagnosisv1.Alert) []*diagnosisv1.Alert {
	slices.SortStableFunc(due, func(a, b *diagnosisv1.Alert) int { return settleTime(b).Compare(settleTime(a)) })

	earliest := settleTime(due[0]).Add(-batchWidth)

	return slices.DeleteFunc(due, func(a *diagnosisv1.Alert) bool { return settleTime(a).Before(earliest) })
}

// diagnoseBatch analyzes and stores the alerts of the first subjects.
func (d *Diagnoser) diagnoseBatch(ctx context.Context, batch []*diagnosisv1.Alert, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, analysisTimeout)
	defer cancel()

	var (
		extent evidence.Range
		known  directory
	)

	err := d.attempt(ctx, batch, now, func() (err error) {
		if extent, err = d.Analyzer.Extent(ctx); err == nil {
			known, err = d.readDirectory(ctx, batch[0], extent)
		}
		return err
	})
	if err != nil {
		return err
	}

	var subjects []subject

	bySubject := map[string][]*diagnosisv1.Alert{}

	for _, a := range batch {
		s := known.subjectOf(a.GetLabels())
		if bySubject[fmt.Sprint(s)] == nil {
			subjects = append(subjects, s)
		}

		bySubject[fmt.Sprint(s)] = append(bySubject[fmt.Sprint(s)], a)
	}

	for _, s := range subjects[:min(len(subjects), maxAnalyses)] {
		alerts := bySubject[fmt.Sprint(s)]

		if err := d.attempt(ctx, alerts, now, func() error { return d.diagnoseSubject(ctx, s, alerts, extent, now) }); err != nil {
			return err
		}
	}

	return nil
}

// readDirectory returns the entities around an alert. There are none if that time has no telemetry.
func (d *Diagnoser) readDirectory(ctx context.Context, a *diagnosisv1.Alert, extent evidence.Range) (directory, error) {
	r := evidence.Range{Start: evidence.TimeOf(a.GetFocusTime().AsTime().Add(-directoryTime)), End: min(evidence.TimeOf(settleTime(a)), extent.End)}
	if r.End <= max(r.Start, extent.Start) {
		return directory{}, nil
	}

	entities, err := d.Analyzer.Entities(ctx, r)
	if err != nil {
		return directory{}, err
	}

	identities, err := d.Facts.Identities(ctx, r.End.UTC())

	return newDirectory(entities, identities), err
}

// diagnoseSubject stores one analysis for some alerts, the first of which is the latest.
func (d *Diagnoser) diagnoseSubject(ctx context.Context, s subject, alerts []*diagnosisv1.Alert, extent evidence.Range, now time.Time) error {
	found, err := d.analyze(ctx, s, alerts[0], extent)
	if err != nil {
		return err
	}

	if found.report != nil {
		alerts[0].ReportId = id.New(now, crc32.ChecksumIEEE([]byte(alerts[0].GetId())))
	} else {
		alerts[0].ReportId = ""
	}

	brief := briefDifference(found.report.GetDifference())

	return d.Store.MergeAlerts(tenant.FromContext(ctx), alerts, found.report, func(stored, _ *diagnosisv1.Alert) *diagnosisv1.Alert {
		if stored == nil { // deleted during the analysis
			return nil
		}

		a := proto.CloneOf(stored)
		a.AnalysisTime = timestamppb.New(now)
		a.ServiceId = s.id
		a.ReportId = alerts[0].GetReportId()
		a.Difference = brief
		a.Diagnosis = found.diagnosis
		a.Reason = found.reason

		return a
	})
}
