package episode

import (
	"iter"
	"slices"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// inSeries returns the episodes of metrics and of series derived from spans.
func (f *finder) inSeries(prepared []series.Prepared) []Episode {
	var counted, gauged []Episode
	for _, p := range scanned(prepared) {
		if f.isInLedger(p) {
			continue
		}

		for q, t := range tracks(p) {
			t.Received = f.received(p.Source)
			skipRampUp(p, t, f.traffic[p.Entity])

			followsMix := func(r baseline.Run) bool { return f.followsMix(p, q, t.Range(r)) }
			runs := t.Scan(f.known(p.Entity), func(r baseline.Run) bool { return f.isHarmless(p, t, r) || followsMix(r) })
			if !describesRequests(p) {
				runs = withoutPeriodic(t, runs)
			}

			runs = slices.DeleteFunc(f.withDrift(p, t, runs), followsMix)
			runs = slices.DeleteFunc(runs, func(r baseline.Run) bool { return f.beginsInLedger(p, t.Range(r)) })
			// Runs before the start of an instance belong to its predecessor.
			runs = slices.DeleteFunc(runs, func(r baseline.Run) bool { return t.Range(r).End < p.Started })
			found := f.episodes(p.Source, t, runs, q)
			for i, r := range runs {
				found[i].Gauge = len(p.Counts) == 0 // the counts of the track may be estimates
				// An outage is never usual.
				if ratio, known := p.ErrorRatio(r.During, t.Range(r)); known && ratio >= outageRatio {
					found[i].Usual = false
				}

				found[i] = f.withHarm(found[i], f.harmIn(p, q, found[i]), rangesOf(found))
			}
			if len(p.Counts) > 0 {
				counted = append(counted, found...)
			} else {
				gauged = append(gauged, found...)
			}
		}
	}
	discountNoise(gauged, baseline.Threshold(len(f.snapshot.Series)))
	return append(counted, gauged...)
}

// isInLedger reports whether the ledger shows any harm that p could show, for all the time of p.
func (f *finder) isInLedger(p *series.Prepared) bool {
	charged, ok := f.charged[p.Entity]
	if !ok || p.Source == evidence.Spans {
		return ok
	}

	startsEarlier := describesRequests(p) && charged.Start.Sub(p.Times[0]) > baseline.Smoothing
	endsLater := p.Times[len(p.Times)-1].Sub(charged.End) > baseline.Smoothing
	return !precedesHarm(p) && !startsEarlier && !endsLater
}

// beginsInLedger reports whether the ledger can judge the requests of the entity of p from the start of r. It cannot
// before it has a baseline, or after tracing has stopped.
func (f *finder) beginsInLedger(p *series.Prepared, r evidence.Range) bool {
	charged, ok := f.charged[p.Entity]
	hasBaseline := r.Start.Sub(charged.Start) >= baseline.MinHistory
	return ok && !precedesHarm(p) && hasBaseline && r.Start.Sub(charged.End) <= baseline.Smoothing
}

// precedesHarm reports whether p can show a bad state while all requests are normal.
func precedesHarm(p *series.Prepared) bool {
	return p.Kind == symptom.Memory || p.Kind == symptom.Lag
}

// tracks returns the tracks of p. The median of a latency shows a small shift that rare slow requests
// hide in the mean.
func tracks(p *series.Prepared) iter.Seq2[quantity, *baseline.Track] {
	return func(yield func(quantity, *baseline.Track) bool) {
		q := quantity{kind: p.Kind, entity: p.Entity, peer: p.Peer, operation: p.Operation, name: string(p.Signal) + p.Name}
		if yield(q, p.Track(p.Values, p.Harmful)) && p.Class == semantics.Latency && len(p.P50) > 0 {
			q.median = true
			yield(q, p.Track(p.P50, p.Harmful))
		}
	}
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
