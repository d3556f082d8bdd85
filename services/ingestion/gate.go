package ingestion

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/storage/wal"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
)

// defaultTenant is who sends without a tenant's name.
const defaultTenant = "default"

const (
	// reserve is the share of the memory for requests that is kept for tenants within their share.
	reserve = 0.1
	// burst is for how long a tenant may save up what its rates bring.
	burst = 2 * time.Second
	// watchEvery is how often watch looks.
	watchEvery = 200 * time.Millisecond
)

// openGate makes the gate, which limits nobody yet.
func openGate(cfg Config, deps Deps) (*admission.Controller, error) {
	return admission.New(admission.Settings{
		Bytes: cfg.InFlightBytes, Reserve: max(reserve, min(0.5, float64(cfg.MaxBytes)/float64(cfg.InFlightBytes))), Threshold: cfg.LoadShedThreshold,
		Tenants: cfg.Tenants, Burst: burst, Random: deps.Rand,
	})
}

// limit puts the limits of tenants in force that a text says.
func (s *Service) limit(text []byte) error {
	limits, err := admission.ParseLimits(text)
	if err != nil {
		return err
	}
	return s.admission.SetLimits(s.deps.Now(), limits)
}

// watch tells the gate how full the logs are, and reports what only time shows, until ctx ends.
func (s *Service) watch(ctx context.Context) error {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	var before [3]wal.MarkStats // by signal
	for {
		for i, st := range s.streams {
			marks := st.log.Marks()
			mark, behind := marks[0], int64(0)
			for _, m := range marks {
				behind = max(behind, m.Bytes) // whoever is last keeps the log from getting empty
			}
			leaving := float64(mark.Released-before[i].Released) * bytesOf(mark) / watchEvery.Seconds()
			before[i] = mark
			size := float64(s.cfg.WALBytes)
			s.admission.SetBacklog(st.signal, min(1, float64(behind)/size), leaving/size)
		}
		for _, st := range s.streams {
			for _, l := range st.Routes() {
				l.trimBacklog()
			}
		}
		now := s.deps.Now()
		if s.rates.due(now) { // to draw the graph takes long when there are many senders
			_, edges := s.dataFlow()
			s.rates.update(now, edges)
		}
		for _, f := range s.senders.Expire(now) {
			s.faults.Report(now, f)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// bytesOf is how long the records behind a mark are in the mean.
func bytesOf(m wal.MarkStats) float64 {
	if m.Records == 0 {
		return 0
	}
	return float64(m.Bytes) / float64(m.Records)
}
