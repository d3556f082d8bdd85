package detect_test

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/detect/state"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

// Scenarios give times in minutes since begin.
var begin = time.Date(2026, 1, 5, 0, 0, 0, 0, time.UTC)

func timeOf(minute float64) time.Time { return begin.Add(time.Duration(minute * float64(time.Minute))) }

// absent is the value of a series that has no point.
var absent = math.NaN()

// steps returns a value that changes at some minutes. Its arguments are the first value, and then pairs of a minute and a value.
func steps(value float64, changes ...float64) func(minute float64) float64 {
	return func(minute float64) float64 {
		current := value

		for change := range slices.Chunk(changes, 2) {
			if minute > change[0] {
				current = change[1]
			}
		}

		return current
	}
}

type labels = map[string]string

// metric is a series with one point every 30 s, unless it has an interval.
type metric struct {
	from       entity.Resource
	name, unit string
	labels     labels
	// interval and offset are the times of its exports.
	interval, offset time.Duration

	// value is set for a gauge, and count for a counter. A histogram has the count and the mean of its observations.
	value, count func(minute float64) float64
	// quantileSeconds is the median and the 90th percentile of a histogram. The default is its mean.
	quantileSeconds float64
}

// scenario describes the telemetry of a tenant, and its alerts.
type scenario struct {
	minutes float64
	metrics []metric
	// requests is the number of spans in each window of the service web in the namespace shop. failures is a part of them.
	requests, failures func(minute float64) float64
	kubernetes         func(minute float64) state.Kubernetes
	// want has the alerts in the order in which they fire, as "owner kind severity fired-resolved". The times are whole minutes.
	want []string
}

func service(name string) entity.Resource {
	return entity.Resource{Service: entity.Service{Name: name}, Instance: name + "-1"}
}

func scrapeTarget(job string) entity.Resource {
	return entity.Resource{Service: entity.Service{Name: job}, Instance: job + ":9100", Target: job}
}

// runAll checks each scenario twice. The second run restores the loop from a checkpoint every 7 minutes.
func runAll(t *testing.T, scenarios map[string]scenario) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, s.want, s.run(t, time.Duration(math.MaxInt64)))
			assert.Equal(t, s.want, s.run(t, 7*time.Minute), "with restarts")
		})
	}
}

func (s *scenario) run(t *testing.T, restartInterval time.Duration) (found []string) {
	var (
		loop   = &alert.Loop{}
		alerts []*alert.Alert
	)

	settings := defaultSettings()

	for at := eventtime.Step; at.Minutes() <= s.minutes; at += eventtime.Step {
		if at%restartInterval == 0 {
			loop = restored(t, loop)
		}

		w := s.window(at)
		if w.Settings = settings; len(w.Senders) == 0 && w.IsEmpty() {
			continue
		}

		if u := loop.Step(w); u != nil {
			alerts = merge(alerts, u.Alerts)
		}
	}

	for _, a := range alerts {
		// The harm of a route is also the harm of its service.
		if text := describe(a); !slices.Contains(found, text) {
			found = append(found, text)
		}
	}

	return found
}

func merge(known, updated []*alert.Alert) []*alert.Alert {
	for _, a := range updated {
		if i := slices.IndexFunc(known, func(other *alert.Alert) bool { return other.ID == a.ID }); i >= 0 {
			known[i] = a
		} else {
			known = append(known, a)
		}
	}

	return known
}

func describe(a *alert.Alert) string {
	minuteOf := func(at int64) int { return int(time.UnixMilli(at).Sub(begin).Minutes()) }
	severities := map[alert.Severity]string{alert.Notice: "notice", alert.Warning: "warning", alert.Critical: "critical"}

	text := fmt.Sprintf("%s %s %s %d-", entity.ServiceName(a.OwnerID), a.Kind, severities[a.Severity], minuteOf(a.Fired))
	if !a.IsFiring() {
		text += fmt.Sprint(minuteOf(a.Resolved))
	}

	return text
}

func defaultSettings() *detect.Settings {
	settings := &detect.Settings{}

	for _, s := range knowledge.Default().Symptoms {
		if s.Severity != "" {
			settings.Symptoms = append(settings.Symptoms, state.Symptom{Name: string(s.Name), Severity: s.Severity, Text: s.Text, For: s.For, Every: s.Every})
		}
	}

	return settings
}

func restored(t *testing.T, loop *alert.Loop) *alert.Loop {
	var (
		stored  bytes.Buffer
		decoded alert.Loop
	)

	require.NoError(t, gob.NewEncoder(&stored).Encode(loop))
	require.NoError(t, gob.NewDecoder(&stored).Decode(&decoded))

	return &decoded
}

func (s *scenario) window(at time.Duration) *detect.Window {
	w := &detect.Window{End: begin.Add(at).UnixMilli()}

	for i := range s.metrics {
		if p, ok := s.metrics[i].point(uint64(i), at); ok {
			w.Points = append(w.Points, p)
			w.Senders = append(w.Senders, identity.Sender{Resource: p.Resource.WithMeaning(p.Meaning), Signal: entity.Metrics})
		}
	}

	if s.kubernetes != nil {
		w.Kubernetes = s.kubernetes(at.Minutes())
	}

	if s.requests != nil && s.requests(at.Minutes()) > 0 {
		s.addSpans(w, at.Minutes())
	}

	return w
}

var web = entity.Resource{Service: entity.Service{Name: "web", Namespace: "shop"}, Namespace: "shop"}

func (s *scenario) addSpans(w *detect.Window, minute float64) {
	var failed float64
	if s.failures != nil {
		failed = s.failures(minute)
	}

	w.Senders = append(w.Senders, identity.Sender{Resource: web, Signal: entity.Traces})

	for _, measure := range []summary.Measure{summary.Charged, summary.Duration} {
		for i, count := range []float64{s.requests(minute) - failed, failed} {
			key := &summary.Key{Step: summary.Step{Service: web.Service.ID()}, Role: summary.Request, Measure: measure, Flags: summary.Waits}
			if i == 1 {
				key.Outcome = summary.Failed
			}

			if count > 0 {
				w.Samples = append(w.Samples, &summary.Sample{Key: key, Window: w.End, Count: count})
			}
		}
	}
}

func (m *metric) point(id uint64, at time.Duration) (p series.Point, ok bool) {
	interval := m.interval
	if interval == 0 {
		interval = 30 * time.Second
	}

	if at%interval != m.offset {
		return p, false
	}

	p = series.Point{Start: begin.Add(at - interval).UnixMilli(), Time: begin.Add(at).UnixMilli()}

	switch minute := at.Minutes(); {
	case m.count == nil:
		p.Value = m.value(minute)
	case m.value == nil:
		p.Type = series.Counter
		p.Count = m.count(minute)
		p.Value = p.Count / interval.Seconds()
	default:
		p.Type = series.Distribution
		p.Count = m.count(minute)
		p.Value = m.value(minute)
		p.P50 = cmp.Or(m.quantileSeconds, p.Value)
		p.P90 = p.P50
	}

	table := semantics.Default()
	meaning := table.Resolve(semantics.Series{Name: m.name, Unit: m.unit, Attributes: m.labels, Distribution: p.Type == series.Distribution})

	p.Series = &series.Series{
		ID: id, Name: m.name, Attributes: m.labels, Resource: m.from, Meaning: meaning,
		IsBuiltIn: !meaning.Guessed(), HasStates: len(table.StateMetrics([]string{m.name})) > 0,
	}

	return p, !math.IsNaN(p.Value + p.Count)
}

// clusterMetric returns a gauge of kube-state-metrics in the namespace shop. Each of pairs is "label=value".
func clusterMetric(name string, value func(float64) float64, pairs ...string) metric {
	m := metric{from: scrapeTarget("kube-state-metrics"), name: name, labels: labels{"namespace": "shop"}, value: value}

	for _, pair := range pairs {
		key, text, _ := strings.Cut(pair, "=")
		m.labels[key] = text
	}

	return m
}

// other keeps the windows of a tenant coming.
var other = metric{from: service("other"), name: "process.memory.usage", unit: "By", interval: eventtime.Step, value: steps(1e8)}
