package ingestion

import (
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// mostEditions is how many editions of the pipelines are kept for who is behind; beyond, what the oldest were for goes by the next.
const mostEditions = 32

// edition is the pipelines of a signal as they are from a position of its log on.
type edition struct {
	from   uint64
	routes *routes
	sets   map[string]*pipeline.Set // by destination, so that each who runs them counts alone; none without pipelines
}

// plan says by which edition a request goes. All who follow the log ask it, so that a request goes by the same one on its way to
// each destination, however far one is behind: else what one edition leads here and the next one there could go to neither. A file keeps the
// editions, so that this holds over a restart. Many goroutines may use it.
type plan struct {
	file  string // none if it is empty
	logID uint64 // of the log that the positions are of
	tell  *slog.Logger

	mu      sync.Mutex // guards what follows
	reached uint64     // the highest position that was asked for
	all     []*edition // by position; not empty once the routes are known
}

// kept is what the file has.
type kept struct {
	Log      uint64        `json:"log"`
	Editions []keptEdition `json:"editions"`
}

type keptEdition struct {
	From         uint64   `json:"from"`
	Destinations []string `json:"destinations"`
	Pipelines    string   `json:"pipelines"` // of all signals
	Passes       bool     `json:"passes"`    // whether there is one of this signal
}

// restore takes up the editions of the process before: what the log holds, up to its last position, goes by them.
func (p *plan) restore(last uint64, signal otlp.Signal, lookup lookup) {
	text, err := os.ReadFile(p.file)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	var k kept
	if err == nil {
		err = json.Unmarshal(text, &k)
	}
	if err == nil && k.Log != p.logID {
		return // that log is gone
	}
	for _, of := range k.Editions {
		r := &routes{text: []byte(of.Pipelines), names: of.Destinations, lookup: lookup}
		r.signals[signal] = of.Passes
		e, fault := r.edition(signal)
		if fault != nil {
			err = errors.Join(err, fault)
			continue
		}
		e.from, p.reached = of.From, last
		p.all = append(p.all, e)
	}
	if err != nil {
		p.tell.Warn("pipelines before the start cannot be used any more: what is in the log goes by others", "signal", signal.String(), "error", err)
	}
}

// keep writes down the editions. It is called with the lock held, since nothing may go by one that a restart would not know; that takes a
// moment, and only when the pipelines change.
func (p *plan) keep() {
	if p.file == "" {
		return
	}
	k := kept{Log: p.logID}
	for _, e := range p.all {
		k.Editions = append(k.Editions, keptEdition{e.from, e.routes.names, string(e.routes.text), len(e.sets) > 0})
	}
	text, err := json.Marshal(k)
	if err = errors.Join(err, replaceFile(p.file, text)); err != nil {
		p.tell.Warn("pipelines not kept for the next start", "error", err)
	}
}

// replaceFile writes a file anew; a crash leaves the text before or the new one.
func replaceFile(name string, text []byte) error {
	f, err := os.OpenFile(name+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(name+".new", name)
}

// at gives the edition of the request at a position.
func (p *plan) at(position uint64) *edition {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reached = max(p.reached, position)
	for _, e := range slices.Backward(p.all) {
		if e.from <= position {
			return e
		}
	}
	return p.all[0] // the edition that it was for is one too many
}

// newest gives the edition for what comes; nil before the first.
func (p *plan) newest() *edition {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.all) == 0 {
		return nil
	}
	return p.all[len(p.all)-1]
}

// sets are the pipelines of the newest edition, by destination.
func (p *plan) sets() map[string]*pipeline.Set {
	if e := p.newest(); e != nil {
		return e.sets
	}
	return nil
}

// change makes e the edition of all requests that nobody asked for yet. All destinations are past a position.
func (p *plan) change(e *edition, past uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.all) > 0 {
		e.from = p.reached + 1
	}
	p.all = append(p.all, e)
	for len(p.all) > 1 && (p.all[1].from <= past+1 || len(p.all) > mostEditions) {
		p.all = p.all[1:]
	}
	p.keep()
}

// split parts requests, which are by position, where another edition begins.
func (p *plan) split(all []handoff.Batch) (parts [][]handoff.Batch) {
	for len(all) > 0 {
		e, n := p.at(all[0].Position), 1
		for n < len(all) && p.at(all[n].Position) == e {
			n++
		}
		parts, all = append(parts, all[:n]), all[n:]
	}
	return parts
}
