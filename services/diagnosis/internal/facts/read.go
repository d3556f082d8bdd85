package facts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const (
	// maxBaselineAge limits the distance of a baseline from its period, and so the series that are read.
	maxBaselineAge = 2 * time.Hour
	// minOutage is the time without any telemetry that is left out of a baseline.
	minOutage = 6 * time.Minute
)

// readExtent returns the times with telemetry.
func (in *reading) readExtent(ctx context.Context) (stored summary.Ranges, err error) {
	out, err := in.Series.ListUpdates(ctx, &evidencev1.ListUpdatesRequest{})
	if err != nil {
		return nil, fmt.Errorf("list updates: %w", err)
	}

	updates := out.GetUpdates()
	slices.SortFunc(updates, func(a, b *evidencev1.Update) int {
		return cmp.Compare(a.GetRange().GetStart(), b.GetRange().GetStart())
	})

	for _, u := range updates {
		r := align(summary.Range{Start: u.GetRange().GetStart(), End: u.GetRange().GetEnd()})

		if source := u.GetSource(); source == evidencev1.Source_SOURCE_SPANS || source == evidencev1.Source_SOURCE_LOGS {
			in.counted = append(in.counted, r)
		}

		switch last := len(stored) - 1; {
		case last >= 0 && r.Start < stored[last].End+minOutage.Milliseconds():
			stored[last].End = max(stored[last].End, r.End)
		default:
			stored = append(stored, r)
		}
	}

	return stored, nil
}

// chooseBaseline sets the baseline, and the senders from its start on.
func (in *reading) chooseBaseline(ctx context.Context, stored summary.Ranges) (err error) {
	available := summary.Range{Start: max(in.hull(stored).Start, in.Period.Start-maxBaselineAge.Milliseconds()), End: in.Period.Start}
	if in.isIncident {
		available.End -= diff.SignLookback.Milliseconds()
	}
	if in.seeksOnset {
		available.End = min(available.End, in.onsetLimit())
	}

	candidates, overlapsIncidents := in.baselineCandidates(available, stored)

	if in.Baseline, err = in.healthyPartOf(ctx, candidates); err != nil {
		return err
	}

	in.warnOf("Replicas", in.readSenders(ctx))

	own, err := in.baselineOfNewServices(ctx, stored)
	if err != nil {
		return err
	}

	switch {
	case len(own) > 0:
		in.Baseline = own
		in.warnOf("Replicas", in.readSenders(ctx))
	case overlapsIncidents:
		in.warn("The baseline overlaps incidents, because there is no recent time without them.")
	}

	return nil
}

// baselineOfNewServices returns a baseline for selected services that have sent nothing during in.Baseline, and otherwise nil.
// The incidents of other services may cover the whole life of such services, so it ignores those incidents.
func (in *reading) baselineOfNewServices(ctx context.Context, stored summary.Ranges) (summary.Ranges, error) {
	if len(in.Scope.Services) == 0 || len(in.Baseline) == 0 {
		return nil, nil
	}

	table, err := in.identify()
	if err != nil {
		return nil, err
	}

	ids, firstWindow := in.selectedSenders(table)
	if len(ids) == 0 || firstWindow <= in.Baseline[len(in.Baseline)-1].End {
		return nil, nil
	}

	life := summary.Range{Start: firstWindow, End: in.Period.Start}

	return in.healthyPartOf(ctx, diff.BaselineCandidates(life, append(outagesOf(stored), in.incidentTimes(ids)...)))
}

// selectedSenders returns the IDs of the services in the scope that send telemetry, and the end of their first window.
func (in *reading) selectedSenders(table *identity.Table) (ids []string, firstWindow int64) {
	var selected []*identity.Entity
	for _, name := range in.Scope.Services {
		selected = append(selected, table.Find(name)...)
	}

	firstWindow = in.Period.End

	for _, s := range in.Senders {
		if id := s.Service.ID(); len(s.Windows) > 0 && slices.Contains(selected, table.Sender(id, s.Replica())) {
			ids = append(ids, id)
			firstWindow = min(firstWindow, s.Windows[0])
		}
	}

	return ids, align(summary.Range{End: firstWindow}).End
}

// healthyPartOf returns the baseline among some candidates. It may be empty.
func (in *reading) healthyPartOf(ctx context.Context, candidates summary.Ranges) (summary.Ranges, error) {
	out, err := in.Series.ReadSummaryTotals(ctx, &evidencev1.ReadSummaryTotalsRequest{Ranges: rangesToProto(candidates)})
	if err != nil {
		return nil, fmt.Errorf("read summary totals: %w", err)
	}

	var windows []summary.Totals

	for _, w := range out.GetWindows() {
		windows = append(windows, summary.Totals{
			Window: w.GetWindow(), Entries: w.GetEntries(), EntrySeconds: w.GetEntrySeconds(), Errors: w.GetErrors(), Stalled: w.GetStalled(),
		})
	}

	return diff.ChooseBaseline(in.withSummaries(candidates, windows), windows), nil
}

// withSummaries omits the time before the first summary if it had spans or logs, as after an upgrade or a deletion.
// Each usual error would otherwise be new.
func (in *reading) withSummaries(candidates summary.Ranges, windows []summary.Totals) (kept summary.Ranges) {
	first := in.Period.Start
	if len(windows) > 0 {
		first = windows[0].Window - eventtime.Step.Milliseconds()
	}

	for _, r := range candidates {
		end := min(r.End, first)
		if r.Start < end && slices.ContainsFunc(in.counted, func(c summary.Range) bool { return c.Start < end && c.End > r.Start }) {
			r.Start = end
		}

		if r.Start < r.End {
			kept = append(kept, r)
		}
	}

	return kept
}

// outagesOf returns the gaps between the times with telemetry.
func outagesOf(stored summary.Ranges) (outages []summary.Range) {
	for i := 1; i < len(stored); i++ {
		outages = append(outages, summary.Range{Start: stored[i-1].End, End: stored[i].Start})
	}

	return outages
}

// incidentTimes is like Store.IncidentTimes, but adds the margins.
func (in *reading) incidentTimes(serviceIDs []string) (ranges []summary.Range) {
	margin := incidentMargin.Milliseconds()

	for _, r := range in.Store.IncidentTimes(in.tenant, serviceIDs) {
		ranges = append(ranges, align(summary.Range{Start: r.Start - margin, End: r.End + margin}))
	}

	return ranges
}

func (in *reading) baselineCandidates(available summary.Range, stored summary.Ranges) (candidates summary.Ranges, overlapsIncidents bool) {
	outages := outagesOf(stored)
	healthy := diff.BaselineCandidates(available, slices.Concat(outages, in.incidentTimes(nil)))

	// A large system may always have some incident.
	if all := diff.BaselineCandidates(available, outages); healthy.Duration() < time.Minute && all.Duration() > 2*time.Minute {
		return all, true
	}

	return healthy, false
}

// Rows returns the summary of a short range. It returns no rows if some are unreadable, so that their absence is not
// taken for harm.
func (r *Reader) Rows(ctx context.Context, period summary.Range) ([]*summary.Row, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	out, err := r.deps.Series.ReadSummary(ctx, &evidencev1.ReadSummaryRequest{Ranges: rangesToProto(summary.Ranges{period})})
	if err != nil || out.GetIncomplete() || len(out.GetRows()) == 0 {
		return nil, err
	}

	return summary.DecodeRows(out.GetRows())
}

func (in *reading) readRows(ctx context.Context, ranges summary.Ranges) ([]*summary.Row, error) {
	out, err := in.Series.ReadSummary(ctx, &evidencev1.ReadSummaryRequest{Ranges: rangesToProto(ranges), Settled: in.Settled, WithCharges: in.isForRanking})
	if err != nil {
		return nil, err
	}
	if out.GetIncomplete() {
		in.warn("Some summaries could not be read, so counts may be too low.")
	}

	rows, err := summary.DecodeRows(out.GetRows())
	if slices.ContainsFunc(rows, func(r *summary.Row) bool { return r.Name == summary.Overflow }) {
		in.warn("There are too many different operations. Some are counted together as " + summary.Overflow + ".")
	}

	return rows, err
}

// earliestPlotted returns the end of the previous incident, or else the time of the first telemetry. A series has only the rows
// of the period and the baseline, so the failed requests of that incident would look like no requests.
func (in *reading) earliestPlotted() int64 {
	earliest := in.first

	for _, r := range in.Store.IncidentTimes(in.tenant, in.Scope.Services) {
		if r.End <= in.Period.Start {
			earliest = max(earliest, r.End)
		}
	}

	return earliest
}

// draw reads the series of a chart.
func (in *reading) draw(ctx context.Context, chart *diff.Chart) error {
	senders := chart.Senders()
	if len(senders) == 0 {
		chart.Draw(nil)
		return nil
	}

	out, err := in.Series.ReadSummary(ctx, &evidencev1.ReadSummaryRequest{
		Ranges: rangesToProto(summary.Ranges{chart.Range}), Step: chart.Step.Milliseconds(), Services: senders,
	})
	if err != nil {
		return err
	}

	steps, err := summary.DecodeRows(out.GetRows())
	if err == nil {
		chart.Draw(steps)
	}

	return err
}

func rangesToProto(ranges summary.Ranges) (out []*evidencev1.Range) {
	for _, r := range ranges {
		out = append(out, &evidencev1.Range{Start: r.Start, End: r.End})
	}

	return out
}

// whole returns the range from the start of the baseline to the end of the period.
func (in *reading) whole() summary.Range {
	if len(in.Baseline) == 0 {
		return in.Period
	}

	return summary.Range{Start: in.Baseline[0].Start, End: in.Period.End}
}

func (in *reading) readSenders(ctx context.Context) (err error) {
	in.Senders, err = in.sendersIn(ctx, in.whole())
	return err
}

func (in *reading) sendersIn(ctx context.Context, r summary.Range) (senders []diff.Sender, err error) {
	out, err := in.Series.ListSenders(ctx, &evidencev1.ListSendersRequest{Range: &evidencev1.Range{Start: r.Start, End: r.End}})

	for _, listed := range out.GetSenders() {
		s := diff.Sender{Windows: listed.GetWindows()}
		s.Resource, s.Signal = entity.FromLabels(listed.GetLabels())

		senders = append(senders, s)
	}

	return senders, err
}

func (in *reading) readMetrics(ctx context.Context) error {
	if len(in.Baseline) == 0 {
		return nil
	}

	listed, err := in.Series.ListMetrics(ctx, &evidencev1.ListMetricsRequest{})
	if err != nil || len(listed.GetMetrics()) == 0 {
		return err
	}

	var names []string
	for _, m := range listed.GetMetrics() {
		names = append(names, m.GetName())
	}

	out, err := in.Series.ReadSeries(ctx, &evidencev1.ReadSeriesRequest{
		Range:    &evidencev1.Range{Start: in.whole().Start, End: in.Period.End},
		Services: in.preferredSenders(), StateMetrics: in.Meanings.StateMetrics(names),
		HealthMetrics: in.rankedMetrics(listed.GetMetrics()), QuantilesAfter: in.Period.End, OmitConstant: true,
	})

	for _, s := range out.GetSeries() {
		in.addMetric(s)
	}

	in.warnOfDroppedSpans()

	if len(out.GetWarnings()) > 0 {
		in.warn("There are too many metric series to compare all of them. Select a service to compare its metrics first.")
	}

	return err
}

// rankedMetrics returns the names of the metrics to read for a ranking, and otherwise nil, which selects all. SDKs repeat the
// metrics of their machine in each process. These can be most of all series, and say little about a traced service.
func (in *reading) rankedMetrics(all []*evidencev1.Metric) (names []string) {
	isTraced := map[entity.Service]bool{}
	for _, s := range in.Senders {
		isTraced[s.Service] = isTraced[s.Service] || s.Signal == entity.Traces
	}

	isAgent := func(s diff.Sender) bool { return s.Signal == entity.Metrics && s.Target == "" && !isTraced[s.Service] }
	if !in.isForRanking || slices.ContainsFunc(in.Senders, isAgent) {
		return nil
	}

	// Spans show the harm, so metrics only need to show its mechanism.
	hasSpans := slices.ContainsFunc(in.Senders, func(s diff.Sender) bool { return s.Signal == entity.Traces })

	for _, m := range all {
		meaning := in.Meanings.Resolve(semantics.Series{Name: m.GetName(), Unit: m.GetUnit(), Distribution: m.GetDistribution()})

		isDetail := meaning.Class == semantics.Ignored && !diff.IsStartTime(m.GetName()) && !countsExportedSpans(m.GetName())

		if (meaning.Scope == "" || meaning.Exporter != "") && (!hasSpans || !isDetail) {
			names = append(names, m.GetName())
		}
	}

	return names
}

// preferredSenders returns the services whose metrics are read first: the selected ones, and the scrape targets.
func (in *reading) preferredSenders() []string {
	preferred := slices.Clone(in.Scope.Services)

	for _, s := range in.Senders {
		if id := s.Service.ID(); s.Target != "" && !slices.Contains(preferred, id) {
			preferred = append(preferred, id)
		}
	}

	return preferred
}

func (in *reading) meaningOf(s *evidencev1.Series) *semantics.Meaning {
	return in.Meanings.Resolve(semantics.Series{
		Name: s.GetName(), Unit: s.GetUnit(), Attributes: s.GetAttributes(), Distribution: len(s.GetCounts()) > 0,
		Service: entity.ServiceName(s.GetResource().GetServiceId()),
	})
}

// addMetric adds a series to Metrics, unless it is empty.
func (in *reading) addMetric(s *evidencev1.Series) {
	if len(s.GetValues()) == 0 {
		return
	}

	r := s.GetResource()
	sender := entity.Resource{
		Service: entity.ParseService(r.GetServiceId()), Instance: r.GetInstance(), Host: r.GetHost(), Hostname: r.GetHostname(), Pod: r.GetPod(),
		ContainerID: r.GetContainerId(), Process: r.GetProcess(), Target: r.GetTarget(),
	}
	described := &series.Series{ID: uint64(len(in.series)), Name: s.GetName(), Attributes: s.GetAttributes(), Resource: sender, Meaning: in.meaningOf(s)}

	in.series = append(in.series, described)
	in.Metrics = append(in.Metrics, toMetric(s, sender.Replica(), described.Meaning))
}

func toMetric(s *evidencev1.Series, replica string, meaning *semantics.Meaning) diff.Metric {
	m := diff.Metric{
		Service: s.GetResource().GetServiceId(), Replica: replica, Name: s.GetName(), Unit: s.GetUnit(), Attributes: s.GetAttributes(),
		Meaning: meaning, IsRate: s.GetRate(), Times: s.GetTimes(), Values: s.GetValues(),
	}

	switch {
	case len(s.GetCounts()) > 0 && meaning.Failed: // the number of failures matters more than their duration
		m.IsCount = true
		m.Values = s.GetCounts()
	case len(s.GetCounts()) == 0 && meaning.Counter && !m.IsRate:
		m.IsRate = true
		m.Times, m.Values = rates(m.Times, m.Values)
	}

	return m
}

// rates converts a counter that was sent as a gauge. It omits the intervals with a reset.
func rates(times []int64, totals []float64) (ends []int64, perSecond []float64) {
	for i := 1; i < len(times); i++ {
		if increase := totals[i] - totals[i-1]; increase >= 0 {
			ends = append(ends, times[i])
			perSecond = append(perSecond, 1000*increase/float64(times[i]-times[i-1]))
		}
	}

	return ends, perSecond
}
