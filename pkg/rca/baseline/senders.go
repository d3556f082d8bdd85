package baseline

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Sender is an entity, or one of its instances. The zero value stands for all entities.
type Sender struct{ Entity, Instance string }

// Senders has the windows in which the entities of a snapshot sent telemetry. It is safe for concurrent use.
type Senders struct {
	// items has a series of the signal evidence.Items for each sender and source. Its times are the windows.
	items     map[Sender]map[evidence.Source]*evidence.Series
	instances map[string][]string
	// unscraped has the windows in which a scrape of an entity failed.
	unscraped map[string][]evidence.Time
	// runtimes has the metrics of the language runtime of each entity.
	runtimes map[string][]*evidence.Series
	end      evidence.Time
}

// NewSenders returns the senders of s. A failed scrape is telemetry of the scraper, and not of its target.
func NewSenders(s *evidence.Snapshot) *Senders {
	all := &Senders{
		items: map[Sender]map[evidence.Source]*evidence.Series{}, instances: map[string][]string{},
		unscraped: map[string][]evidence.Time{}, runtimes: map[string][]*evidence.Series{}, end: s.Complete,
	}

	scrapes := map[Sender][]*evidence.Series{}
	for i := range s.Series {
		if up := &s.Series[i]; up.Signal == "" && up.Name == "up" {
			target := Sender{up.Entity, up.Instance}
			scrapes[target] = append(scrapes[target], up)
		}

		if metric := &s.Series[i]; metric.IsOfRuntime() && len(metric.Times) > 0 {
			all.runtimes[metric.Entity] = append(all.runtimes[metric.Entity], metric)
		}
	}

	for i := range s.Series {
		items := s.Series[i]
		if items.Signal != evidence.Items || len(items.Times) == 0 {
			continue
		}

		all.add(Sender{}, items)

		instance := Sender{items.Entity, items.Instance}
		if items.Source == evidence.Metrics {
			var failed []evidence.Time
			items, failed = withoutFailedScrapes(items, scrapes[instance])
			all.unscraped[items.Entity] = evidence.Union(all.unscraped[items.Entity], failed)
		}

		all.add(Sender{Entity: items.Entity}, items)

		if items.Instance != "" {
			all.add(instance, items)
		}
	}
	return all
}

// withoutFailedScrapes returns the points of items that are not those of a failed scrape, and the other times.
func withoutFailedScrapes(items evidence.Series, scrapes []*evidence.Series) (sent evidence.Series, failed []evidence.Time) {
	if len(scrapes) == 0 {
		return items, nil
	}

	sent = items
	sent.Times = nil
	sent.Values = nil
	sent.Counts = nil

	for i, t := range items.Times {
		if allFailed(scrapes, t) {
			failed = append(failed, t)
			continue
		}

		sent.Times = append(sent.Times, t)
		sent.Values = append(sent.Values, items.Values[i])
	}
	return sent, failed
}

// allFailed reports whether a window has scrapes, and all of them failed.
func allFailed(scrapes []*evidence.Series, window evidence.Time) bool {
	hasFailure := false
	for _, up := range scrapes {
		from, to := up.Bounds(evidence.Range{Start: window.Add(-Resolution), End: window})
		for _, value := range up.Values[from:to] {
			if value != 0 {
				return false
			}

			hasFailure = true
		}
	}
	return hasFailure
}

func (s *Senders) add(sender Sender, items evidence.Series) {
	if len(items.Times) == 0 {
		return
	}

	if s.items[sender] == nil {
		s.items[sender] = map[evidence.Source]*evidence.Series{}
		if sender.Instance != "" {
			s.instances[sender.Entity] = append(s.instances[sender.Entity], sender.Instance)
		}
	}

	known := s.items[sender][items.Source]
	if known == nil {
		s.items[sender][items.Source] = &items
		return
	}

	known.Times = evidence.Union(known.Times, items.Times)
}

// Entities returns the sorted entities that sent any telemetry.
func (s *Senders) Entities() (ids []string) {
	for sender := range s.items {
		if sender.Entity != "" && sender.Instance == "" {
			ids = append(ids, sender.Entity)
		}
	}

	slices.Sort(ids)
	return ids
}

// Instances returns the sorted instances of an entity that sent any telemetry.
func (s *Senders) Instances(entity string) []string {
	return slices.Sorted(slices.Values(s.instances[entity]))
}

// Sources returns the sorted sources that a sender has sent.
func (s *Senders) Sources(sender Sender) []evidence.Source {
	return slices.Sorted(maps.Keys(s.items[sender]))
}

// Windows returns the sorted windows in which a sender sent one of the sources or, without sources, anything. The
// result must not be modified.
func (s *Senders) Windows(sender Sender, sources ...evidence.Source) (times []evidence.Time) {
	for source, items := range s.items[sender] {
		switch {
		case len(sources) > 0 && !slices.Contains(sources, source):
		case times == nil:
			times = slices.Clip(items.Times)
		default:
			times = evidence.Union(times, items.Times)
		}
	}
	return times
}

// Sends reports whether an entity sent one of the sources in r or, without sources, anything.
func (s *Senders) Sends(entity string, r evidence.Range, sources ...evidence.Source) bool {
	return len(r.Select(s.Windows(Sender{Entity: entity}, sources...))) > 0
}

// FailsScrapes reports whether a scrape of an entity failed in r.
func (s *Senders) FailsScrapes(entity string, r evidence.Range) bool {
	return len(r.Select(s.unscraped[entity])) > 0
}

// Activity returns that of a sender in some sources. Its clock is the same sources of all senders.
func (s *Senders) Activity(sender Sender, sources ...evidence.Source) *Activity {
	return NewActivity(s.Windows(sender, sources...), s.Windows(Sender{}, sources...), s.end)
}
