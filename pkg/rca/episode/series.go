package episode

import (
	"slices"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// inSeries returns the episodes of the metrics that count no requests.
func (f *finder) inSeries(prepared []series.Prepared) (episodes []Episode) {
	for _, p := range scanned(prepared) {
		if !f.isInLedger(p) {
			episodes = append(episodes, f.scan(p)...)
		}
	}

	discountNoise(episodes, baseline.Threshold(len(f.snapshot.Series)))
	return episodes
}

func (f *finder) scan(p *series.Prepared) []Episode {
	t := p.Track(p.Values, p.Harmful)
	t.Received = f.received(p.Source)
	skipRampUp(p, t, f.traffic[p.Entity])

	runs := t.Scan(f.known(p.Entity), func(r baseline.Run) bool { return f.isHarmless(p, t, r) })
	if !describesRequests(p) {
		runs = withoutPeriodic(t, runs)
	}

	runs = slices.DeleteFunc(f.withDrift(p, t, runs), func(r baseline.Run) bool {
		isOfPredecessor := t.Range(r).End < p.Started
		return isOfPredecessor || f.beginsInLedger(p, t.Range(r))
	})

	found := f.episodes(p.Source, t, runs, quantityOf(p))
	for i, r := range runs {
		found[i].Gauge = len(p.Counts) == 0 // the counts of the track may be estimates

		// An outage is never usual.
		if ratio, known := p.ErrorRatio(r.During, t.Range(r)); known && ratio >= outageRatio {
			found[i].Usual = false
		}

		found[i] = f.withHarm(found[i], f.harmIn(p, found[i]), rangesOf(found))
	}
	return found
}

// isInLedger reports whether the ledger shows any harm that p could show, for all the time of p.
func (f *finder) isInLedger(p *series.Prepared) bool {
	charged, ok := f.chargedTime(p)
	if !ok {
		return false
	}

	startsEarlier := describesRequests(p) && charged.Start.Sub(p.Times[0]) > baseline.Smoothing
	endsLater := p.Times[len(p.Times)-1].Sub(charged.End) > baseline.Smoothing
	return !precedesHarm(p.Kind) && !startsEarlier && !endsLater
}

// chargedTime returns the time in which the ledger charges the entity of p or, for the latency that a proxy without spans
// measures, its backend.
func (f *finder) chargedTime(p *series.Prepared) (evidence.Range, bool) {
	charged, ok := f.charged[p.Entity]
	if !ok && p.Kind == symptom.CallLatency {
		charged, ok = f.charged[p.Peer]
	}
	return charged, ok
}

// beginsInLedger reports whether the ledger can judge the requests of the entity of p from the start of r. It cannot
// before it has a baseline, or after tracing has stopped.
func (f *finder) beginsInLedger(p *series.Prepared, r evidence.Range) bool {
	charged, ok := f.chargedTime(p)
	hasBaseline := r.Start.Sub(charged.Start) >= baseline.MinHistory
	return ok && !precedesHarm(p.Kind) && hasBaseline && r.Start.Sub(charged.End) <= baseline.Smoothing
}

// precedesHarm reports whether a kind of series can show a bad state while all requests are normal.
func precedesHarm(kind symptom.Kind) bool {
	return kind == symptom.Memory || kind == symptom.Lag
}

func describesRequests(p *series.Prepared) bool {
	return p.Class == semantics.Latency || p.Class == semantics.Errors
}

// scanned returns the series that can show a fault on their own.
func scanned(prepared []series.Prepared) (selected []*series.Prepared) {
	// measured has the entities whose latency, errors or CPU usage are known.
	measured := map[string]bool{}
	hasServerLatency := false
	for i := range prepared {
		p := &prepared[i]
		measured[p.Entity] = measured[p.Entity] || describesRequests(p) || p.Class == semantics.CPU
		hasServerLatency = hasServerLatency || p.Kind == symptom.Latency
	}

	classified := []semantics.Class{semantics.Latency, semantics.Errors, semantics.CPU, semantics.Memory, semantics.Lag, semantics.Pool}
	for i := range prepared {
		if prepared[i].Counted {
			continue
		}

		switch p := prepared[i].WithHistory(); {
		case len(p.Times) <= baseline.MinPoints, p.Indirect, p.Class == semantics.Traffic, p.Class == semantics.Network:
		case p.Class == semantics.Latency && p.Client && p.Peer == "" && hasServerLatency:
			// Calls to all peers include long polls. Those that matter show in the latency of a server.
		case slices.Contains(classified, p.Class), p.Harmful == semantics.Down, !measured[p.Entity]:
			selected = append(selected, p)
		}
	}
	return selected
}

func trafficByEntity(prepared []series.Prepared) map[string][]*evidence.Series {
	traffic := map[string][]*evidence.Series{}
	for i := range prepared {
		if p := &prepared[i]; p.Class == semantics.Traffic && !p.Client && p.Operation == "" {
			traffic[p.Entity] = append(traffic[p.Entity], &p.Series)
		}
	}
	return traffic
}
