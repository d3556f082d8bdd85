package profile

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// MaxSteps limits the distinct steps of a path.
	MaxSteps = 256
	// maxPaths limits the paths of an operation. Beyond it, the rarest ones are merged.
	maxPaths = 32
)

// StepID is a hash of the name of a span or of the ID of a log template. It is never 0.
type StepID uint32

// Step is a span or a log template in a path.
type Step struct {
	ID StepID
	// Peer is a hash of the callee, or 0 if the step is no call.
	Peer uint32
	// Count is the largest number of occurrences of a call in one request. It is 1 for other steps.
	Count int32
	// Share is that of the requests of the path that have the step. It is 1 unless the path was merged.
	Share float32
	// IsProblem is true for a warning, an error and an error handler.
	IsLog, IsProblem bool
}

// Logs tells which log records of a request are known to be absent.
type Logs uint8

// The values of Logs. Each includes the previous one.
const (
	NoLogs Logs = iota
	ProblemLogs
	AllLogs
)

// Path is what one service does for a successful request.
type Path struct {
	// Key is the same for requests that have the same steps about as often. It is 0 for a merged path.
	Key uint64
	// Steps is sorted by first occurrence.
	Steps []Step
	Logs  Logs
}

// Index returns the position of a step, or -1.
func (p *Path) Index(id StepID) int {
	for i := range p.Steps {
		if p.Steps[i].ID == id {
			return i
		}
	}
	return -1
}

// Step returns a step, or the zero value if p does not have it.
func (p *Path) Step(id StepID) Step {
	if i := p.Index(id); i >= 0 {
		return p.Steps[i]
	}
	return Step{}
}

// Calls returns the number of calls in a request.
func (p *Path) Calls() (calls float64) {
	for _, s := range p.Steps {
		if s.Peer != 0 {
			calls += float64(s.Share) * float64(s.Count)
		}
	}
	return calls
}

// UsualPath is a path with the requests that have taken it. Older ones have less weight.
type UsualPath struct {
	Path
	// Since is the time of its first request.
	Since evidence.Time
	// Traces counts the sampled traces, and Requests adds up their sampling weights.
	Traces, Requests float64
	// Recent is like Requests, but has the short memory of Rate.
	Recent float64
}

// Paths is the part of a profile that only sampled traces show: the code paths of an operation, which need not be an
// entry. The zero value is empty.
type Paths struct {
	// Since and Seen are the times of the first and the last request.
	Since, Seen evidence.Time
	Usual       []UsualPath
	// RecentSeconds is the time that UsualPath.Recent covers.
	RecentSeconds float64
}

// Advance ages the requests up to a time, which must not precede p.Seen. A pause longer than the memory of Rate counts
// as missing data.
func (p *Paths) Advance(now evidence.Time) {
	p.Since = cmp.Or(p.Since, now)
	elapsed := now.Sub(cmp.Or(p.Seen, now))
	p.Seen = now

	var traces float64
	for i := range p.Usual {
		traces += p.Usual[i].Traces
	}

	kept := keptShare(traces, now.Sub(p.Since), elapsed)

	recent := 1.0
	if elapsed <= rateMemory {
		recent = math.Exp(-elapsed.Seconds() / rateMemory.Seconds())
	}

	p.RecentSeconds = recent*p.RecentSeconds + (1-recent)*rateMemory.Seconds()

	for i := range p.Usual {
		u := &p.Usual[i]
		u.Traces *= kept
		u.Requests *= kept
		u.Recent *= recent
	}

	p.Usual = slices.DeleteFunc(p.Usual, func(u UsualPath) bool { return u.Traces < minWeight })
}

// keptShare returns the weight that the requests of a profile of some age have left after a time.
func keptShare(requests float64, age, elapsed time.Duration) float64 {
	if requests <= minRetained {
		return 1
	}

	memory := min(max(age/2, minMemory), maxMemory)

	return max(math.Exp(-elapsed.Seconds()/memory.Seconds()), minRetained/requests)
}

// Find returns the usual path that equals a path, or nil.
func (p *Paths) Find(path *Path) *UsualPath {
	for i := range p.Usual {
		if u := &p.Usual[i]; u.Key == path.Key && u.Logs == path.Logs {
			return u
		}
	}
	return nil
}

// Learn adds a trace with a sampling weight at the time p.Seen. It does not keep a reference to the path.
func (p *Paths) Learn(path *Path, weight float64) {
	u := p.Find(path)
	if u == nil {
		for len(p.Usual) >= maxPaths {
			p.mergeRarest()
		}

		p.Usual = append(p.Usual, UsualPath{Path: *path, Since: p.Seen})
		u = &p.Usual[len(p.Usual)-1]
		u.Steps = slices.Clone(path.Steps)
	}

	u.Traces++
	u.Requests += weight
	u.Recent += weight

	for _, s := range path.Steps {
		if s.Count == 1 {
			continue
		}

		if i := u.Index(s.ID); i >= 0 {
			u.Steps[i].Count = max(u.Steps[i].Count, s.Count)
		}
	}
}

// mergeRarest adds the rarest path to the merged one with the same logs, which it creates if necessary.
func (p *Paths) mergeRarest() {
	rarest := -1

	for i, u := range p.Usual {
		if u.Key != 0 && (rarest < 0 || u.Traces < p.Usual[rarest].Traces) {
			rarest = i
		}
	}

	merged := p.Find(&Path{Logs: p.Usual[rarest].Logs})
	if merged == nil {
		p.Usual[rarest].Key = 0
		return
	}

	merged.add(&p.Usual[rarest])
	p.Usual = slices.Delete(p.Usual, rarest, rarest+1)
}

func (u *UsualPath) add(other *UsualPath) {
	u.Since = min(u.Since, other.Since)
	u.Traces += other.Traces
	u.Requests += other.Requests
	u.Recent += other.Recent

	for _, s := range other.Steps {
		if u.Index(s.ID) < 0 {
			s.Share = 0
			u.Steps = append(u.Steps, s)
		}
	}

	for i := range u.Steps {
		s := &u.Steps[i]
		added := other.Step(s.ID)

		s.Share += (added.Share - s.Share) * float32(other.Traces/u.Traces)
		s.Count = max(s.Count, added.Count)
	}

	for len(u.Steps) > MaxSteps {
		rarest := slices.MinFunc(u.Steps, func(a, b Step) int { return cmp.Compare(a.Share, b.Share) })
		u.Steps = slices.DeleteFunc(u.Steps, func(s Step) bool { return s.ID == rarest.ID })
	}
}

// Size returns the number of paths and steps in p.
func (p *Paths) Size() (n int) {
	for i := range p.Usual {
		n += 1 + len(p.Usual[i].Steps)
	}
	return n
}
