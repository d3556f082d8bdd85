package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// minHeartbeatGap is the time after which a missing heartbeat is a state. The states of pg_up and redis_up take as long.
const minHeartbeatGap = time.Minute

// target identifies a scrape target.
type target struct{ Entity, Instance string }

// exporter is a scrape target. Its times are the times of points.
type exporter struct {
	// Scraped is the latest scrape, Seen its window, and Interval its distance from the previous scrape.
	Scraped, Seen int64
	Interval      time.Duration
	IsUp          bool

	// Heartbeat names a metric that the exporter reports whenever it reaches its subject.
	Heartbeat string
	// Active is the latest heartbeat, or the latest increase of a counter of the subject.
	Active int64
	// Stale is the first successful scrape since then without either, or 0. Since is its window.
	Stale, Since int64
	// ReportsConnection is true if a metric such as pg_up shows whether the subject is reachable.
	ReportsConnection bool
}

func (t *Tracker) noteExport(p *series.Point, window int64) {
	if p.Name != "up" && (p.Meaning.Exporter == "" || p.Resource.Target == "") {
		return
	}

	e := entry(t.Exporters, target{p.Entity, p.Instance})

	switch {
	case p.Name == "up":
		if e.Scraped != 0 {
			e.Interval = elapsed(e.Scraped, p.Time)
		}

		e.Scraped = p.Time
		e.Seen = window
		e.IsUp = p.Value > 0
	case p.Meaning.Heartbeat:
		e.Heartbeat = cmp.Or(e.Heartbeat, p.Name)
		e.Active = max(e.Active, p.Time)
	case p.Count > 0:
		e.Active = max(e.Active, p.Time)
	}

	if slices.ContainsFunc(p.Meaning.States, func(s *semantics.State) bool { return s.Symptom == unreachable }) {
		e.ReportsConnection = true
	}
}

// exporterSigns returns the exporters that are scraped but have lost their subject.
func (t *Tracker) exporterSigns(now int64) (signs []sign) {
	for key, e := range t.Exporters {
		if !e.isScraped(now) {
			if elapsed(e.Seen, now) > maxPause+missedExports*e.Interval {
				delete(t.Exporters, key)
			}

			continue
		}

		// The points of one scrape may have slightly different times.
		isStale := e.IsUp && e.Heartbeat != "" && !e.ReportsConnection && elapsed(e.Active, e.Scraped) > e.Interval/2

		switch {
		case !isStale:
			e.Stale = 0
		case e.Stale == 0:
			e.Stale = e.Scraped
			e.Since = now
		case elapsed(e.Stale, e.Scraped) >= minHeartbeatGap:
			text := fmt.Sprintf("Scrapes of the exporter succeed, but %s is stale.", e.Heartbeat)
			signs = append(signs, sign{Key: Key{key.Entity, unreachable}, instance: key.Instance, since: e.Since, text: text})
		}
	}

	return signs
}

func (e *exporter) isScraped(now int64) bool {
	return elapsed(e.Seen, now) <= max(minLifetime, missedExports*e.Interval)
}

// FailsScrapes reports whether an entity has scrape targets, and the latest scrape of each has failed.
func (t *Tracker) FailsScrapes(entity string, now int64) (fails bool) {
	for key, e := range t.Exporters {
		if key.Entity != entity || !e.isScraped(now) {
			continue
		}
		if e.IsUp {
			return false
		}

		fails = true
	}

	return fails
}
