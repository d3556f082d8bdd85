package ingest

import (
	"time"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/spanseries"
)

const (
	recordsSeries = "triflow_log_records_total"
	// rateWindow is the averaging window of LogTemplate.rate.
	rateWindow = time.Minute
)

type seriesKey struct {
	resource *entity.Resolved
	template drain.ID
	severity string
}

// counter sums the records of one commit by series and event-time window.
type counter struct {
	tenant    string
	series    map[seriesKey]*increments.Series
	resources map[*entity.Resolved]*increments.Series
	sums      increments.Accumulator
}

func newCounter(tenant string) *counter {
	return &counter{tenant: tenant, series: map[seriesKey]*increments.Series{}, resources: map[*entity.Resolved]*increments.Series{}}
}

func (c *counter) resourceSeries(r *entity.Resolved) *increments.Series {
	s := c.resources[r]
	if s == nil {
		s = increments.NewSeries(c.tenant, entity.ItemsSeries, r.Labels(entity.Logs)...)
		c.resources[r] = s
	}
	return s
}

func (c *counter) add(l *line, template drain.ID) {
	key := seriesKey{l.resource, template, severityLabel(l.Severity)}
	s := c.series[key]
	if s == nil {
		s = increments.NewSeries(c.tenant, recordsSeries,
			spanseries.Service, l.resource.ServiceID, "template_id", template.String(), "severity", key.severity)
		c.series[key] = s
	}
	c.sums.Add(s, windowEnd(l.Time), 1)
	c.sums.Add(c.resourceSeries(l.resource), windowEnd(l.Time), 1)
}

func severityLabel(n int32) string {
	switch {
	case n >= 17:
		return "error"
	case n >= 13:
		return "warn"
	}
	return "info"
}

func windowEnd(t time.Time) int64 { return eventtime.WindowEnd(uint64(t.UnixNano())) }

// rate is a ring buffer of the record counts of recent windows.
type rate [rateWindow / eventtime.Step]struct{ end, records int64 }

// add counts records in the window that ends at end, in Unix milliseconds.
func (r *rate) add(end, records int64) {
	w := &r[end/eventtime.Step.Milliseconds()%int64(len(r))]
	if end > w.end {
		w.end, w.records = end, 0
	}
	if end == w.end {
		w.records += records
	}
}

// perSecond returns the mean rate over the rateWindow up to now, or since first if that is shorter.
// It returns 0 if r is nil.
func (r *rate) perSecond(first, now time.Time) float64 {
	if r == nil {
		return 0
	}
	start, sum := time.UnixMilli(windowEnd(now)).Add(-rateWindow), int64(0)
	for _, w := range r {
		if w.end > start.UnixMilli() {
			sum += w.records
		}
	}
	return float64(sum) / max(eventtime.Step, min(now.Sub(start), now.Sub(first))).Seconds()
}
