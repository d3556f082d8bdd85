package ingest

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/logmining/drain"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// overflowService collects the templates of services beyond Config.MaxServices.
const overflowService = "other"

// catalog holds the miners and recent template rates of one tenant. It is not safe for concurrent
// use.
type catalog struct {
	limits      drain.Limits
	maxServices int
	miners      map[string]*miner // by service ID
	rates       map[drain.ID]*rate
}

type miner struct {
	*drain.Miner
	// delay is the receive time minus the event time of the last line.
	delay time.Duration
}

func newCatalog(cfg Config, rec logstore.Recovered) *catalog {
	c := &catalog{
		limits:      drain.Limits{Templates: cfg.MaxTemplates, Tokens: cfg.MaxTokens},
		maxServices: cfg.MaxServices,
		miners:      map[string]*miner{},
		rates:       map[drain.ID]*rate{},
	}
	for service, templates := range rec.Templates {
		m := &miner{Miner: drain.New(service, c.limits)}
		for _, t := range templates {
			m.Restore(t)
		}
		c.miners[service] = m
	}
	return c
}

// mine sets the templates of the jobs' batches. Miners run in parallel, and each receives its lines in
// order, so the result does not depend on scheduling.
func (c *catalog) mine(jobs []job) {
	type task struct {
		line     *line
		template *drain.ID
	}
	tasks := map[*miner][]task{}
	for i := range jobs {
		j := &jobs[i]
		j.batch.Templates = make([]drain.ID, len(j.lines))
		for k := range j.lines {
			l := &j.lines[k]
			m := c.miner(l.resource.ServiceID)
			tasks[m] = append(tasks[m], task{l, &j.batch.Templates[k]})
			if l.unusable == "" {
				m.delay = j.batch.Received.Sub(l.Time)
			}
		}
	}
	var wg sync.WaitGroup
	for m, queue := range tasks {
		wg.Go(func() {
			for _, t := range queue {
				*t.template = m.Add(t.line.Line).ID
			}
		})
	}
	wg.Wait()
}

func (c *catalog) rate(template drain.ID) *rate {
	r := c.rates[template]
	if r == nil {
		r = new(rate)
		c.rates[template] = r
	}
	return r
}

// mergeRates moves the rates of merged templates to the templates that replaced them.
func (c *catalog) mergeRates(changed []drain.Template) {
	for _, t := range changed {
		for _, alias := range t.Aliases {
			if r := c.rates[alias]; r != nil {
				delete(c.rates, alias)
				for _, w := range r {
					c.rate(t.ID).add(w.end, w.records)
				}
			}
		}
	}
}

func (c *catalog) miner(service string) *miner {
	m := c.miners[service]
	if m == nil && len(c.miners) >= c.maxServices {
		service = overflowService
		m = c.miners[service]
	}
	if m == nil {
		m = &miner{Miner: drain.New(service, c.limits)}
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
			c.mergeRates(t)
		}
		for _, templateID := range r {
			delete(c.rates, templateID)
		}
	}
	return templates, removed
}

// resolve returns the current ID of template t and the IDs of all templates merged into it.
func (c *catalog) resolve(t drain.ID) []drain.ID {
	for _, m := range c.miners {
		for found := range m.All {
			if found.ID == t || slices.Contains(found.Aliases, t) {
				return append([]drain.ID{found.ID}, found.Aliases...)
			}
		}
	}
	return []drain.ID{t}
}

// list returns the templates that keep accepts, ordered by descending count and then by ID.
func (c *catalog) list(now time.Time, keep func(*logsv1.LogTemplate) bool) []*logsv1.LogTemplate {
	var out []*logsv1.LogTemplate
	for service, m := range c.miners {
		for t := range m.All {
			if row := toAPI(service, t); keep(row) {
				row.Rate = c.rates[t.ID].perSecond(t.First, now.Add(-m.delay))
				out = append(out, row)
			}
		}
	}
	slices.SortFunc(out, func(a, b *logsv1.LogTemplate) int {
		return cmp.Or(cmp.Compare(b.GetCount(), a.GetCount()), cmp.Compare(a.GetId(), b.GetId()))
	})
	return out
}

func toAPI(service string, t *drain.Template) *logsv1.LogTemplate {
	out := &logsv1.LogTemplate{
		Id:                t.ID.String(),
		Service:           entity.ServiceName(service),
		ServiceId:         service,
		Template:          t.Text(),
		Count:             t.Count,
		FirstTime:         timestamppb.New(t.First),
		LastTime:          timestamppb.New(t.Last),
		MaxSeverityNumber: t.Severity,
		Example:           t.Example,
	}
	for _, alias := range t.Aliases {
		out.MergedIds = append(out.MergedIds, alias.String())
	}
	return out
}
