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
	"github.com/triflow/triflow/services/logs/internal/lineage"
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

func newCatalog(cfg Config, rec logstore.Recovered) *catalog {
	c := &catalog{
		limits:      drain.Limits{Templates: cfg.MaxTemplates, Tokens: cfg.MaxTokens},
		maxServices: cfg.MaxServices,
		miners:      map[string]*miner{},
		rates:       map[drain.ID]*rate{},
	}
	for service, templates := range rec.Templates {
		c.miners[service] = newMiner(service, c.limits, templates, rec.Histories[service])
	}
	return c
}

// mine sets the templates of the jobs' batches and adds the changed templates to commit, whose lowest
// record number is first. It returns the moves of earlier records, in the order to apply them. Miners
// run in parallel, and each receives its lines in order, so scheduling does not affect the result.
func (c *catalog) mine(jobs []job, commit *logstore.Commit, first uint64) (moves []lineage.Move) {
	tasks := c.split(jobs)
	var wg sync.WaitGroup
	for m, task := range tasks {
		wg.Go(func() { m.run(task, first) })
	}
	wg.Wait()

	commit.Templates, commit.Removed = map[string][]drain.Template{}, map[string][]drain.ID{}
	commit.Histories = map[string]logstore.History{}
	for m, task := range tasks {
		commit.Templates[m.service], commit.Removed[m.service] = task.changed, task.removed
		if task.history != nil {
			commit.Histories[m.service] = *task.history
		}

		moves = append(moves, task.moves...)
	}
	c.moveRates(moves)
	return moves
}

// split groups the lines of jobs by miner.
func (c *catalog) split(jobs []job) map[*miner]*miningTask {
	tasks := map[*miner]*miningTask{}
	for i := range jobs {
		j := &jobs[i]
		j.batch.Templates = make([]drain.ID, len(j.lines))
		for k := range j.lines {
			l := &j.lines[k]
			m := c.miner(l.resource.ServiceID)
			task := tasks[m]
			if task == nil {
				task = new(miningTask)
				tasks[m] = task
			}

			task.lines, task.ids = append(task.lines, l), append(task.ids, &j.batch.Templates[k])
			if l.unusable == "" {
				m.delay = j.batch.Received.Sub(l.Time)
			}
		}
	}
	return tasks
}

func (c *catalog) rate(template drain.ID) *rate {
	r := c.rates[template]
	if r == nil {
		r = new(rate)
		c.rates[template] = r
	}
	return r
}

func (c *catalog) moveRates(moves []lineage.Move) {
	for _, move := range moves {
		if r := c.rates[move.From]; r != nil {
			delete(c.rates, move.From)

			for _, w := range r {
				c.rate(move.To).add(w.end, w.records)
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
		m = newMiner(service, c.limits, nil, logstore.History{})
		c.miners[service] = m
	}
	return m
}

// list implements Tenant.LookupTemplates.
func (c *catalog) list(now time.Time, ids []drain.ID, keep func(*logsv1.LogTemplate) bool) []*logsv1.LogTemplate {
	var out []*logsv1.LogTemplate
	for service, m := range c.miners {
		for t := range m.lookup(ids) {
			if row := toAPI(service, t); keep(row) {
				row.Rate = c.rates[t.ID].perSecond(t.First, now.Add(-m.delay))
				out = append(out, row)
			}
		}
	}
	slices.SortFunc(out, compareByCount)
	return out
}

// compareByCount orders templates by count, highest first, and then by ID.
func compareByCount(a, b *logsv1.LogTemplate) int {
	if c := cmp.Compare(b.GetCount(), a.GetCount()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetId(), b.GetId())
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
