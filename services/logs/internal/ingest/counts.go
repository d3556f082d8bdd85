package ingest

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/spanseries"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/logs/internal/lineage"
)

const (
	recordsSeries = "triflow_log_records_total"
	templateLabel = "template_id"
	// maxCounterCommits is the number of commits after which a counter is replaced, to release unused series.
	maxCounterCommits = 64
	// maxRelabels limits the moves per outbox entry.
	maxRelabels = 1000
	// The lowest OTLP severity numbers of warnings and errors.
	severityWarn, severityError = 13, 17
	// rateWindow is the averaging window of LogTemplate.rate.
	rateWindow = time.Minute
)

type seriesKey struct {
	resource *entity.Resolved
	template drain.ID
	severity string
}

type senderKey struct {
	resource *entity.Resolved
	signal   entity.Signal
}

// counter sums the records of each commit by series and event-time window.
type counter struct {
	tenant    string
	series    map[seriesKey]*increments.Series
	resources map[senderKey]*increments.Series
	sums      increments.Accumulator
	commits   int
}

func newCounter(tenant string) *counter {
	return &counter{tenant: tenant, series: map[seriesKey]*increments.Series{}, resources: map[senderKey]*increments.Series{}}
}

func (c *counter) resourceSeries(key senderKey) *increments.Series {
	s := c.resources[key]
	if s == nil {
		s = increments.NewSeries(c.tenant, entity.ItemsSeries, key.resource.Labels(key.signal)...)
		c.resources[key] = s
	}
	return s
}

func (c *counter) add(l *line, template drain.ID) {
	key := seriesKey{l.resource, template, severityLabel(l.Severity)}
	s := c.series[key]
	if s == nil {
		s = increments.NewSeries(c.tenant, recordsSeries,
			spanseries.Service, l.resource.ServiceID, templateLabel, template.String(), "severity", key.severity)
		c.series[key] = s
	}
	c.sums.Add(s, windowEnd(l.Time), 1)
	c.sums.Add(c.resourceSeries(senderKey{resource: l.resource, signal: l.signal}), windowEnd(l.Time), 1)
}

// flush returns outbox entries, numbered from last+1, that move earlier counts and then add the sums.
func (c *counter) flush(moves []lineage.Move, last uint64) (entries []increments.Entry, err error) {
	c.commits++
	for part := range slices.Chunk(moves, maxRelabels) {
		request := new(anomalyv1.AddIncrementsRequest)
		for _, m := range part {
			request.Relabels = append(request.Relabels, &anomalyv1.Relabel{Name: recordsSeries, Label: templateLabel, From: m.From.String(), To: m.To.String()})
		}

		data, err := proto.Marshal(request)
		if err != nil {
			return nil, fmt.Errorf("encode template merges: %w", err)
		}
		last++
		entries = append(entries, increments.Entry{Sequence: last, Tenant: c.tenant, Data: data})
	}

	return append(entries, c.sums.Flush(last)...), nil
}

func severityLabel(n int32) string {
	switch {
	case n >= severityError:
		return "error"
	case n >= severityWarn:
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
