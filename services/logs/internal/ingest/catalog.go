package ingest

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const (
	// overflowService collects the lines of services beyond Config.MaxServices.
	overflowService = "other"
	// rateWindow is the averaging window of LogTemplate.rate.
	rateWindow = time.Minute
	// idleReportPeriod is how long an idle template keeps reporting a zero rate, so that the
	// anomaly service can detect the drop.
	idleReportPeriod = 10 * time.Minute
	// maxPoints limits the number of templates per service whose rate is reported.
	maxPoints = 200
)

// catalog holds one miner per service and recent template rates. It is not safe for concurrent use.
type catalog struct {
	limits      drain.Limits
	maxServices int
	slots       int // steps per rateWindow
	step        time.Duration
	miners      map[string]*drain.Miner
	rates       map[drain.ID]*rate
}

// rate is a ring buffer of line counts per step.
type rate struct {
	slots      []uint32
	next       int
	full       bool
	lastActive time.Time // end of the last non-empty step
}

func newCatalog(cfg Config, rec logstore.Recovered) *catalog {
	c := &catalog{
		limits:      drain.Limits{Templates: cfg.MaxTemplates, Tokens: cfg.MaxTokens},
		maxServices: cfg.MaxServices,
		slots:       max(1, int(rateWindow/cfg.Step)),
		step:        cfg.Step,
		miners:      map[string]*drain.Miner{},
		rates:       map[drain.ID]*rate{},
	}
	for service, templates := range rec.Templates {
		m := drain.New(service, c.limits)
		for _, t := range templates {
			m.Restore(t)
		}
		c.miners[service] = m
	}
	return c
}

// mine adds a line to its service's miner and returns its template ID.
func (c *catalog) mine(l *line) drain.ID { return c.miner(l.service).Add(l.Line).ID }

func (c *catalog) miner(service string) *drain.Miner {
	m := c.miners[service]
	if m == nil && len(c.miners) >= c.maxServices {
		service = overflowService
		m = c.miners[service]
	}
	if m == nil {
		m = drain.New(service, c.limits)
		c.miners[service] = m
	}
	return m
}

// changed returns the templates updated or removed since the last call, by service.
func (c *catalog) changed() (templates map[string][]drain.Template, removed map[string][]drain.ID) {
	templates, removed = map[string][]drain.Template{}, map[string][]drain.ID{}
	for service, m := range c.miners {
		t, r := m.Changed()
		if len(t) > 0 {
			templates[service] = t
		}
		if len(r) > 0 {
			removed[service] = r
		}
		for _, templateID := range r {
			delete(c.rates, templateID)
		}
	}
	return templates, removed
}

// resolve returns the current ID of template t and the IDs of all templates merged into it.
func (c *catalog) resolve(service string, t drain.ID) []drain.ID {
	for name, m := range c.miners {
		if service != "" && name != service {
			continue
		}
		for found := range m.All {
			if found.ID == t || slices.Contains(found.Aliases, t) {
				return append([]drain.ID{found.ID}, found.Aliases...)
			}
		}
	}
	return []drain.ID{t}
}

// list returns the templates that keep accepts, ordered by descending count and then by ID.
func (c *catalog) list(keep func(*logsv1.LogTemplate) bool) []*logsv1.LogTemplate {
	var out []*logsv1.LogTemplate
	for service, m := range c.miners {
		for t := range m.All {
			if row := c.toAPI(service, t); keep(row) {
				out = append(out, row)
			}
		}
	}
	slices.SortFunc(out, func(a, b *logsv1.LogTemplate) int {
		return cmp.Or(cmp.Compare(b.GetCount(), a.GetCount()), cmp.Compare(a.GetId(), b.GetId()))
	})
	return out
}

func (c *catalog) toAPI(service string, t *drain.Template) *logsv1.LogTemplate {
	return &logsv1.LogTemplate{
		Id:                t.ID.String(),
		Service:           service,
		Template:          t.Text(),
		Count:             t.Count,
		FirstTime:         timestamppb.New(t.First),
		LastTime:          timestamppb.New(t.Last),
		MaxSeverityNumber: t.Severity,
		Example:           t.Example,
		Rate:              c.rates[t.ID].perSecond(c.step),
	}
}

// sample is the line count of a template in one step.
type sample struct {
	service  string
	template drain.ID
	severity string
	lines    uint32
	count    uint64
}

// advance closes the current step and returns up to maxPoints samples per service. Error templates
// take priority, followed by the most frequent.
func (c *catalog) advance(now time.Time) []sample {
	var out []sample
	for service, m := range c.miners {
		var samples []sample
		for t := range m.All {
			r := c.rates[t.ID]
			if r == nil {
				r = &rate{slots: make([]uint32, c.slots)}
				c.rates[t.ID] = r
			}
			lines := uint32(min(t.Hits, 1<<31))
			t.Hits = 0
			r.push(lines, now)
			if now.Sub(r.lastActive) < idleReportPeriod || now.Sub(t.Last) < idleReportPeriod {
				samples = append(samples, sample{service, t.ID, severityLabel(t.Severity), lines, t.Count})
			}
		}
		slices.SortFunc(samples, bySeverityThenCount)
		out = append(out, samples[:min(len(samples), maxPoints)]...)
	}
	return out
}

func bySeverityThenCount(a, b sample) int {
	if x, y := a.severity == "error", b.severity == "error"; x != y {
		if x {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(b.count, a.count), slices.Compare(a.template[:], b.template[:]))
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

func (r *rate) push(lines uint32, now time.Time) {
	r.slots[r.next] = lines
	r.next++
	if r.next == len(r.slots) {
		r.next, r.full = 0, true
	}
	if lines > 0 {
		r.lastActive = now
	}
}

// perSecond returns the mean rate over the filled part of the window, or 0 if r is nil.
func (r *rate) perSecond(step time.Duration) float64 {
	if r == nil {
		return 0
	}
	sum, n := 0.0, len(r.slots)
	for _, v := range r.slots {
		sum += float64(v)
	}
	if !r.full {
		n = r.next
	}
	if n == 0 {
		return 0
	}
	return sum / (float64(n) * step.Seconds())
}
