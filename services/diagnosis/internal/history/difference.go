package history

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/errorgroup"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// Two runs of one fault never have exactly the same harm.
const (
	// intensityTolerance is the factor by which the share of harmed requests and their latency may differ.
	intensityTolerance = 1.5
	// extentTolerance is that of the duration and the number of harmed requests.
	extentTolerance = 2
	// minDuration is the duration that a shorter incident is compared as. It is the default export interval of metrics.
	minDuration = time.Minute
	// peakDuration is the time over which the worst part of an incident is averaged.
	peakDuration = 30 * time.Second
	// A change belongs to the start of an incident if it is at most changeLead before it, or changeLag after it.
	changeLead, changeLag = 2 * time.Minute, 15 * time.Second
)

// profile is what a user saw when judging an incident.
type profile struct {
	cause fault
	// scope has the cohort, version, node, object and field to which the fault is confined.
	scope string
	// signals has all signals, and major the most significant one and those that would be notified by themselves.
	signals, major []signal
	// errors has the patterns of all errors, and frequentErrors those that matter.
	errors, frequentErrors []string
	// changes describes the deliberate changes of the cause at the start.
	changes []string

	severity diagnosisv1.Severity
	// harm is the kind of harm that peak measures.
	harm                  string
	requests, failedShare float64
	harmedRequests, peak  float64
	delay, duration       time.Duration
}

// signal is a kind of harm to an operation, or a symptom of an entity.
type signal struct{ entity, operation, kind string }

func newProfile(record *diagnosisv1.IncidentRecord) profile {
	i := record.GetIncident()
	c, impact := report.FirstCause(i), i.GetImpact()

	p := profile{
		cause: fault{cmp.Or(c.GetServiceId(), strings.Join(i.GetServiceIds(), " ")), c.GetFaultType()},
		scope: scopeOf(c), changes: changesAtStart(i),
		severity: i.GetSeverity(), harm: impact.GetHarm(), requests: impact.GetRequests(), failedShare: failedShare(impact),
		harmedRequests: impact.GetFailedRequests() + impact.GetSlowedRequests(), peak: peakOf(i),
		delay: impact.GetDelay().AsDuration(), duration: report.Fault(i).Duration(),
	}

	for n, s := range record.GetSignals() {
		next := signal{s.GetEntity(), s.GetOperation(), cmp.Or(s.GetHarm(), s.GetKind())}
		if !slices.Contains(p.signals, next) {
			p.signals = append(p.signals, next)
		}
		if n == 0 || s.GetHarm() != "" && !s.GetMinor() {
			p.major = append(p.major, next)
		}
	}

	for _, group := range impact.GetErrors() {
		p.errors = append(p.errors, group.GetPattern())
		if group.GetShare() >= incidentreport.FrequentErrorShare {
			p.frequentErrors = append(p.frequentErrors, group.GetPattern())
		}
	}

	// Only their messages tell the new error logs of one service apart.
	for _, a := range i.GetAlerts() {
		if detect.Kind(a.GetKind()) == detect.NewErrorLog && a.GetError() != "" && len(impact.GetErrors()) == 0 {
			p.errors = append(p.errors, a.GetError())
			p.frequentErrors = append(p.frequentErrors, a.GetError())
		}
	}

	return p
}

func scopeOf(c *diagnosisv1.Cause) string {
	parts := []string{c.GetCohort().GetKey(), c.GetCohort().GetValue(), c.GetNode(), c.GetObject().GetKind(), c.GetObject().GetName(), c.GetField()}
	if c.GetKind() == diagnosisv1.CauseKind_CAUSE_KIND_BAD_DEPLOY {
		parts = append(parts, c.GetVersion())
	}
	return strings.Join(parts, "\x00")
}

func changesAtStart(i *diagnosisv1.Incident) (changes []string) {
	edits := []diagnosisv1.ChangeKind{diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY, diagnosisv1.ChangeKind_CHANGE_KIND_CONFIG, diagnosisv1.ChangeKind_CHANGE_KIND_FLAG}

	for _, c := range i.GetChanges() {
		lead := i.GetStartTime().AsTime().Sub(c.GetTime().AsTime())
		coincides := c.GetServiceId() == report.FirstCause(i).GetServiceId() && lead <= changeLead && lead >= -changeLag
		if slices.Contains(edits, c.GetKind()) && (coincides || c.GetImplicated()) {
			changes = append(changes, quote(cmp.Or(c.GetVersion(), c.GetDescription(), report.DescribeChange(c))))
		}
	}
	return changes
}

// failedShare returns the share of the requests that failed, preferably that of the worst operation.
func failedShare(impact *diagnosisv1.Impact) float64 {
	if impact.GetFailureRatio() > 0 || impact.GetRequests() == 0 {
		return impact.GetFailureRatio()
	}
	return min(1, impact.GetFailedRequests()/impact.GetRequests())
}

// peakOf returns the highest mean of the chart of the harm over peakDuration, or 0 if i is shorter or harms no requests.
func peakOf(i *diagnosisv1.Incident) (peak float64) {
	if i.GetImpact().GetHarm() == "" {
		return 0
	}

	points := i.GetImpact().GetChart().GetPoints()
	for last, p := range points {
		from := p.GetTime().AsTime().Add(-peakDuration)
		if from.Before(i.GetStartTime().AsTime()) || p.GetTime().AsTime().After(i.GetLastTime().AsTime()) {
			continue
		}

		var sum, n float64
		for first := last; first >= 0 && points[first].GetTime().AsTime().After(from); first-- {
			sum += points[first].GetValue()
			n++
		}

		peak = max(peak, sum/n)
	}
	return peak
}

// Outgrows returns a clause that says how an incident differs from what it was when a user marked it, or "".
// The duration does not count, nor does a diagnosis that has become more specific. marked may be nil.
func Outgrows(record, marked *diagnosisv1.IncidentRecord) string {
	if marked == nil {
		return ""
	}

	now, then := newProfile(record), newProfile(marked)
	if now.cause.entity != then.cause.entity {
		return "its cause is " + now.cause.String()
	}

	// The severity of measured harm also rises with its duration.
	if then.failedShare > 0 || then.delay > 0 {
		then.severity = now.severity
	}
	return cmp.Or(now.newHarm(&then), now.intensified(&then))
}

// difference returns a clause that says how p differs from an earlier incident with the same cause, or "" if
// it is identical and has no greater harm.
func (p *profile) difference(earlier *profile) string {
	if p.scope != earlier.scope {
		return "it is confined to other requests or objects"
	}

	for _, change := range p.changes {
		if !slices.Contains(earlier.changes, change) {
			return fmt.Sprintf("it began with a change (%s)", change)
		}
	}
	return cmp.Or(p.newHarm(earlier), p.intensified(earlier), p.extended(earlier))
}

// newHarm returns a clause that names a signal or an error of p that the earlier incident lacked, or "".
func (p *profile) newHarm(earlier *profile) string {
	for _, s := range p.major {
		if !slices.Contains(earlier.signals, s) {
			subject := strings.TrimSpace(entity.ServiceName(s.entity) + " " + s.operation)
			return fmt.Sprintf("it also affects %s (%s)", subject, strings.ReplaceAll(s.kind, "_", " "))
		}
	}

	for _, pattern := range p.frequentErrors {
		if !earlier.hasError(pattern) {
			return fmt.Sprintf("it has a new error (%s)", quote(pattern))
		}
	}
	return ""
}

func (p *profile) hasError(pattern string) bool {
	return slices.ContainsFunc(p.errors, func(known string) bool { return known == pattern || errorgroup.Covers(known, pattern) })
}

// intensified returns a clause that says how the harm of p is more intense than the earlier one, or "".
func (p *profile) intensified(earlier *profile) string {
	// The shares of a short incident are uncertain.
	minShare := p.failedShare - margin(p.failedShare, p.requests)
	maxEarlierShare := earlier.failedShare + margin(earlier.failedShare, earlier.requests)
	earlierPeak := max(earlier.peak, maxEarlierShare)

	minPeak := p.peak
	if p.failedShare > 0 && p.peak <= 1 {
		minPeak -= margin(p.peak, p.requests*peakDuration.Seconds()/max(p.duration, peakDuration).Seconds())
	}

	isSameHarm := p.harm == earlier.harm

	switch {
	case p.severity > earlier.severity:
		return fmt.Sprintf("its severity is %s instead of %s", incidentreport.EnumWord(p.severity), incidentreport.EnumWord(earlier.severity))
	case minShare > intensityTolerance*maxEarlierShare:
		return fmt.Sprintf("%.0f%% of the requests fail instead of %.0f%%", 100*p.failedShare, 100*earlier.failedShare)
	case isSameHarm && p.delay.Seconds() > intensityTolerance*earlier.delay.Seconds():
		return fmt.Sprintf("its delay is %v instead of %v", p.delay.Round(time.Millisecond), earlier.delay.Round(time.Millisecond))
	case isSameHarm && earlierPeak > 0 && minPeak > intensityTolerance*earlierPeak:
		return fmt.Sprintf("its worst %v are %.1f times as bad", peakDuration, p.peak/max(earlier.peak, earlier.failedShare))
	}
	return ""
}

// margin returns two standard errors of a share of some requests.
func margin(share, requests float64) float64 {
	return 2 * math.Sqrt(share*(1-share)/max(requests, 1))
}

// extended returns a clause that says how the harm of p is more extensive than the earlier one, or "".
func (p *profile) extended(earlier *profile) string {
	if p.duration > extentTolerance*max(earlier.duration, minDuration) {
		return fmt.Sprintf("it lasts much longer than %v", earlier.duration.Round(time.Second))
	}

	scale := max(1, minDuration.Seconds()/max(earlier.duration.Seconds(), 1))
	if p.harmedRequests > extentTolerance*scale*earlier.harmedRequests {
		return fmt.Sprintf("it harms far more than %.0f requests", earlier.harmedRequests)
	}
	return ""
}
