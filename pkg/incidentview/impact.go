package incidentview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/cause/result"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// These numbers are guesses.
const (
	// minRouteShare is the share of the failed or slow requests from which a route is affected. A stray error adds no route.
	minRouteShare = 0.03
	// One route stands for the incident from soleRouteShare. From mainRouteShare, it must also be affected mainRouteFactor
	// times as often as the other requests. A restart for a deploy fails a few requests of every route.
	soleRouteShare  = 0.9
	mainRouteShare  = 2.0 / 3
	mainRouteFactor = 4
	// Failures replace a new error log as the impact from minFailures and minFailureShare.
	minFailures     = 3
	minFailureShare = 0.02
	// minAddedSeconds is the added time that matters beside failures.
	minAddedSeconds = 0.1
	// periodMargin is the time by which a period may fall short of the incident that it covers.
	periodMargin = 15 * time.Second
)

// pastTense converts the statements of alerts.
var pastTense = strings.NewReplacer(" has stopped", " stopped", " have stopped", " stopped", " logs a new error", " logged a new error")

// setImpact states the worst alert with the figures of the flow that shows it.
func (b *builder) setImpact() {
	kind, id := b.worstAlert()
	if isReport := b.incident.GetTitle() == "" && b.incident.GetId() == "" && (kind == "" || kind == "slow"); isReport {
		kind, id = b.worstFlow(kind, id)
	}

	b.view.Impact = &diagnosisv1.ImpactView{Entity: b.name(id), EntityId: id}

	if f := b.slowFlow(kind, id); f != nil {
		b.setSlowdown(f)
	} else if f := b.failingFlow(kind, id); f != nil {
		b.setFailures(f)
	} else {
		b.setStatement(kind, id)
	}

	b.setChart()
}

// worstAlert returns the kind and the service of the alert that determines the severity. Both may be empty.
func (b *builder) worstAlert() (kind, id string) {
	i := b.incident
	kind = i.GetImpact().GetHarm()
	id = i.GetImpact().GetServiceId()

	if len(i.GetHarmedOperations()) == 0 {
		return kind, b.entity(id).GetId()
	}

	worst := i.GetHarmedOperations()[0]
	if worst.GetServiceId() == id && worst.GetOperation() == i.GetImpact().GetOperation() {
		return kind, b.entity(id).GetId()
	}

	var found *diagnosisv1.IncidentAlert

	for _, a := range i.GetAlerts() {
		isOfOperation := a.GetServiceId() == worst.GetServiceId() && a.GetOperation() == worst.GetOperation()

		if isOfOperation && (found == nil || a.GetSeverity() > found.GetSeverity() || a.GetSeverity() == found.GetSeverity() && a.GetKind() == kind) {
			found = a
		}
	}

	return cmp.Or(found.GetKind(), kind), b.entity(worst.GetServiceId()).GetId()
}

// worstFlow is like worstAlert for the report of another system's alert. Failures take precedence, unless that alert has the kind
// "slow". id may be empty.
func (b *builder) worstFlow(alertKind, id string) (kind, entityID string) {
	hasChanged := func(f *diagnosisv1.Flow) bool {
		return !f.GetSteady() && f.GetCallerId() == "" && f.GetRoute() == "" && (id == "" || f.GetEntityId() == id)
	}

	failing := b.largest(failedOf, func(f *diagnosisv1.Flow) bool { return hasChanged(f) && failsMore(f) })
	slow := b.largest(anyAmount, func(f *diagnosisv1.Flow) bool { return hasChanged(f) && isSlower(f) })

	switch {
	case slow != nil && (failing == nil || alertKind == "slow"):
		return "slow", slow.GetEntityId()
	case failing != nil:
		return "failed", failing.GetEntityId()
	}

	return alertKind, id
}

// slowFlow returns the flow that shows an alert about waiting, or nil.
func (b *builder) slowFlow(kind, id string) *diagnosisv1.Flow {
	if kind != "slow" && kind != "unfinished" {
		return nil
	}

	f := b.largest(slowOf, requestsTo(id))
	if f == nil && kind == "slow" {
		f = b.largest(anyAmount, func(f *diagnosisv1.Flow) bool { return requestsTo(id)(f) && isSlower(f) })
	}

	// Requests that hang often fail in the end.
	if kind == "unfinished" && failedOf(f) >= slowOf(f) {
		return nil
	}

	return f
}

// failingFlow returns the flow that shows an alert about failures, or nil.
func (b *builder) failingFlow(kind, id string) *diagnosisv1.Flow {
	requests := b.largest(failedOf, requestsTo(id))
	calls := b.largest(failedOf, func(f *diagnosisv1.Flow) bool { return f.GetCallerId() == id })

	switch kind {
	case "failed", "rejected", "unanswered", "unfinished":
		return cmp.Or(requests, calls)
	case "degraded", "failing_work":
		return cmp.Or(calls, b.largest(failedOf, func(f *diagnosisv1.Flow) bool { return f.GetCallerId() != "" }))
	case "new_error_log":
		return b.largest(failedOf, func(f *diagnosisv1.Flow) bool {
			isNotable := failedOf(f) >= max(minFailures, minFailureShare*f.GetCounts().GetTotal())
			return isNotable && f.GetCallerId() == "" && f.GetRoute() == ""
		})
	}

	return nil
}

// narrow sets the affected flow: the only affected route of a flow, or else the flow itself. It returns the affected routes.
func (b *builder) narrow(whole *diagnosisv1.Flow, amountOf func(*diagnosisv1.Flow) float64) (routes []*diagnosisv1.Flow) {
	b.affected = whole
	b.view.Impact.EntityId = cmp.Or(whole.GetCallerId(), whole.GetEntityId())
	b.view.Impact.Entity = b.name(b.view.GetImpact().GetEntityId())

	for _, f := range b.difference.GetFlows() {
		isPart := f.GetRoute() != "" && whole.GetCallerId() == "" && f.GetEntityId() == whole.GetEntityId() && f.GetNoun() == whole.GetNoun()

		if isPart && amountOf(f) > minRouteShare*amountOf(whole) {
			routes = append(routes, f)
		}
	}

	slices.SortStableFunc(routes, func(x, y *diagnosisv1.Flow) int { return cmp.Compare(amountOf(y), amountOf(x)) })

	if len(routes) > 0 && standsFor(routes[0], whole, amountOf) {
		b.affected = routes[0]
	}
	if important := b.importantRoute(routes); important != nil {
		b.affected = important
	}

	return routes
}

// standsFor reports whether the failed or slow requests of a service are essentially the requests of one route.
func standsFor(route, whole *diagnosisv1.Flow, amountOf func(*diagnosisv1.Flow) float64) bool {
	share := amountOf(route) / amountOf(whole)

	ownRatio := amountOf(route) / route.GetCounts().GetTotal()
	otherRatio := (amountOf(whole) - amountOf(route)) / max(1, whole.GetCounts().GetTotal()-route.GetCounts().GetTotal())

	return share >= soleRouteShare || share >= mainRouteShare && ownRatio >= mainRouteFactor*otherRatio
}

// importantRoute returns the route that a rule has put before the worst one, or nil.
func (b *builder) importantRoute(routes []*diagnosisv1.Flow) *diagnosisv1.Flow {
	operations := b.incident.GetHarmedOperations()
	if len(operations) == 0 || operations[0].GetImportance() == "" || operations[0].GetOperation() == b.incident.GetImpact().GetOperation() {
		return nil
	}

	for _, f := range routes {
		if f.GetRoute() == phrase.Route(operations[0].GetOperation()) {
			return f
		}
	}

	return nil
}

func (b *builder) setFailures(whole *diagnosisv1.Flow) {
	routes := b.narrow(whole, failedOf)
	f, impact := b.affected, b.view.GetImpact()

	verb, past := b.failureVerb(f)

	b.setShare(failedOf(f), verb)

	impact.Tone = diagnosisv1.Tone_TONE_FAILED
	impact.Figures = []*diagnosisv1.FactRow{b.failureRow(f)}
	impact.Total = b.totalOf(failedOf(f), b.incident.GetImpact().GetFailedRequests(), past)

	added := f.GetCounts().GetMeanSeconds() - f.GetBaselineCounts().GetMeanSeconds()

	if isSlower(f) && added >= minAddedSeconds && f.GetCallerId() == "" {
		impact.Figures = append(impact.Figures, b.timeRow(f))
	}

	status := ""
	if len(f.GetStatuses()) > 0 {
		status = "Status " + strings.Join(f.GetStatuses(), " or ")
	}

	b.setRoutes(routes, status, b.failureRow)
}

func (b *builder) setSlowdown(whole *diagnosisv1.Flow) {
	routes := b.narrow(whole, slowOf)

	// A few slow requests of a fast route hardly move the mean of its service.
	if !isSlower(b.affected) && len(routes) > 0 && isSlower(routes[0]) {
		b.affected = routes[0]
	}

	f, impact := b.affected, b.view.GetImpact()
	impact.Tone = diagnosisv1.Tone_TONE_SLOW
	impact.Total = b.totalOf(slowOf(f), b.incident.GetImpact().GetSlowedRequests(), "were slow")

	if isSlower(f) {
		mean := b.timeRow(f)
		mean.Tone = diagnosisv1.Tone_TONE_SLOW

		impact.Figure = mean.GetNow()
		impact.Figures = []*diagnosisv1.FactRow{mean}
		impact.Caption = fmt.Sprintf("for %s, before %s", b.subjectOf(f), mean.GetBefore())
		impact.Title = fmt.Sprintf("%s %s %s instead of %s", b.sentenceSubject(f), b.tense("take", "took"), mean.GetNow(), mean.GetBefore())
	} else {
		b.setShare(slowOf(f), b.tense("are slow", "were slow"))
	}

	if slowOf(f) > 0 {
		impact.Figures = append(impact.Figures, b.slowRow(f))
	}

	b.setRoutes(routes, "", b.timeRow)
}

// sentenceSubject is like subjectOf, for the start of a sentence. The name of a route keeps its case.
func (b *builder) sentenceSubject(f *diagnosisv1.Flow) string {
	if f.GetRoute() != "" && f.GetRoute()[0] != '/' {
		return b.subjectOf(f)
	}

	return phrase.Capitalize(b.subjectOf(f))
}

// setShare sets a title about a part of the affected flow.
func (b *builder) setShare(part float64, verb string) {
	impact := b.view.GetImpact()
	impact.Figure = phrase.Percent(part / b.affected.GetCounts().GetTotal())
	impact.Caption = "of " + b.subjectOf(b.affected) + " " + verb
	impact.Title = impact.GetFigure() + " " + impact.GetCaption()
}

// totalOf returns ImpactView.total. Only the alerts have counted an incident that is longer than its period.
func (b *builder) totalOf(inPeriod, inAlerts float64, verb string) string {
	switch {
	case b.coversIncident() && inPeriod > 0:
		return phrase.Part(inPeriod, b.affected.GetCounts().GetTotal()) + " " + b.affected.GetNoun() + " " + verb
	case inAlerts > inPeriod:
		return phrase.Count(inAlerts) + " requests " + verb + " in all"
	}

	return ""
}

// coversIncident reports whether the period of the facts is the whole incident.
func (b *builder) coversIncident() bool {
	i, period := b.incident, b.difference.GetPeriod()

	beginsInTime := period.GetStartTime().AsTime().Sub(i.GetStartTime().AsTime()) <= periodMargin
	endsInTime := i.GetLastTime().AsTime().Sub(period.GetEndTime().AsTime()) <= periodMargin

	return beginsInTime && endsInTime
}

// setRoutes names the affected routes after a status, which may be empty.
func (b *builder) setRoutes(routes []*diagnosisv1.Flow, status string, rowOf func(*diagnosisv1.Flow) *diagnosisv1.FactRow) {
	impact := b.view.GetImpact()

	if b.affected.GetRoute() != "" && len(routes) == 1 {
		impact.Detail = status
		if !b.mayAffectOtherRoutes() {
			impact.Detail = phrase.Join(". ", status, "No other route of "+impact.GetEntity()+" is affected.")
		}

		return
	}

	if len(routes) == 0 {
		impact.Detail = status
		return
	}

	impact.Detail = phrase.Capitalize(strings.TrimSpace(status+" on ")) + " " + routes[0].GetRoute()
	if len(routes) == 1 {
		return
	}

	impact.Detail += " and " + phrase.Plural(float64(len(routes)-1), "more route")

	for _, f := range routes {
		row := rowOf(f)
		row.Signal = f.GetRoute()
		row.Detail = ""

		impact.Routes = append(impact.Routes, row)
	}
}

// mayAffectOtherRoutes reports whether the facts omit other routes of the affected entity, or one of those fails or is slow.
func (b *builder) mayAffectOtherRoutes() bool {
	return len(b.difference.GetRoutes()) > 0 || slices.ContainsFunc(b.difference.GetFlows(), func(f *diagnosisv1.Flow) bool {
		isOther := f != b.affected && f.GetRoute() != "" && f.GetEntityId() == b.affected.GetEntityId()
		return isOther && !f.GetSteady() && (failsMore(f) || isSlower(f) && slowOf(f) >= minFailures)
	})
}

// setStatement states an impact that no flow shows, such as stopped work, a bad state or a metric.
func (b *builder) setStatement(kind, id string) {
	i, impact := b.incident, b.view.GetImpact()

	statement := cmp.Or(i.GetImpact().GetSummary(), result.WithoutQuote(i.GetTitle()))
	if statement == "" && len(b.difference.GetFacts()) > 0 {
		statement = b.summarize(b.difference.GetFacts())
	}
	if i.GetTelemetryLost() {
		statement = i.GetTitle() + ". " + i.GetImpact().GetSummary()
	}

	for _, op := range i.GetHarmedOperations() {
		if name := op.GetOperation(); name != "" {
			statement = strings.ReplaceAll(statement, "("+name+")", "("+phrase.ShortRoute(phrase.Route(name))+")")
		}
	}

	if b.isResolved() {
		statement = pastTense.Replace(statement)
	}

	impact.Title, impact.Detail = splitSentence(statement)
	impact.Caption = impact.GetTitle()

	if failed := i.GetImpact().GetFailedRequests(); failed > 0 && b.difference.GetPeriod() == nil {
		impact.Total = phrase.Count(failed) + " requests failed"
	}

	// The work that has stopped may be calls, beside which the entity has few requests or none.
	if kind == "silence" || kind == "stopped_work" || kind == "missing" {
		b.affected = b.largest(stoppedRank, func(f *diagnosisv1.Flow) bool {
			return f.GetRoute() == "" && cmp.Or(f.GetCallerId(), f.GetEntityId()) == id && b.hasStopped(f)
		})
	}

	if b.affected != nil {
		impact.Figures = []*diagnosisv1.FactRow{b.rateRow(b.affected)}

		if missing := b.expected(b.affected) - b.affected.GetCounts().GetTotal(); b.coversIncident() {
			impact.Total = "about " + phrase.Count(missing) + " usual " + b.affected.GetNoun() + " were missing"
		}
	} else {
		b.affected = b.largest(anyAmount, requestsTo(id))
	}
}

func (b *builder) setChart() {
	f := b.affected
	if len(f.GetTotals()) == 0 || len(f.GetFailed()) != len(f.GetTotals()) || len(f.GetSlow()) != len(f.GetTotals()) {
		return
	}

	chart := &diagnosisv1.RequestChart{Title: cmp.Or(f.GetRoute(), b.sentenceSubject(f)), Slow: f.GetSlow(), Failed: f.GetFailed()}

	for step, total := range f.GetTotals() {
		chart.Succeeded = append(chart.Succeeded, max(0, total-f.GetSlow()[step]-f.GetFailed()[step]))
	}

	b.view.Chart = chart
}
