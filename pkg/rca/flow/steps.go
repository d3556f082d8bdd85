package flow

import (
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/rca/profile"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// hashOf returns a hash that is never 0, and is the same in all versions.
func hashOf(text string) uint32 { return max(1, uint32(xxhash.Sum64String(text))) }

// pathOf returns the path of a request. It returns nil for one with a failure, which explains any change of its path,
// and for one with missing spans or too many steps.
func (x *index) pathOf(r *request) *profile.Path {
	if r.path != nil {
		return r.path
	}

	isIncomplete := slices.ContainsFunc(r.calls, func(c *call) bool { return c.failed() || x.lacksCallee(c) })
	if r.Failed || r.Marks&spanclass.Abandoned != 0 || isIncomplete {
		return nil
	}

	p := &profile.Path{Key: 1, Steps: make([]profile.Step, 0, min(len(r.steps), profile.MaxSteps)), Logs: x.knownLogs(r)}

	for _, o := range r.steps {
		switch at := p.Index(o.ID); {
		case o.isDebug(): // it follows the log level
		case at < 0 && len(p.Steps) == profile.MaxSteps:
			return nil
		case at < 0:
			p.Steps = append(p.Steps, o.Step)
		case o.Peer != 0: // other steps follow the size of a response or the length of a stream
			p.Steps[at].Count++
		}
	}

	// The order of concurrent steps varies, and so does the length of a loop.
	for _, s := range p.Steps {
		p.Key += uint64(s.ID) * uint64(bits.Len32(uint32(s.Count)))
	}

	r.path = p

	return p
}

// knownLogs returns the log records whose absence from r is known. A regular record is missing only if the logs of r
// have arrived: it has some, and so has a later trace.
func (x *index) knownLogs(r *request) profile.Logs {
	switch {
	case r.hasLogs && r.trace.Start.Add(end(r.Span)) < x.lastLog[r.Entity]:
		return profile.AllLogs
	case len(r.trace.Logs) > 0:
		return profile.ProblemLogs
	}
	return profile.NoLogs
}

// position returns the index of the first occurrence of a step, or -1.
func (r *request) position(id profile.StepID) int {
	return slices.IndexFunc(r.steps, func(o occurrence) bool { return o.ID == id })
}

// ruleTrials returns the trials of the requests that a rule applies to. They are hits if they violate it.
func (x *index) ruleTrials(r rule, requests []*request) (ts trials) {
	for _, m := range requests {
		p := x.pathOf(m)
		if p == nil {
			continue
		}

		if applies, violates := r.judge(p); applies > 0 {
			ts = ts.with(m, violates > 0)
		}
	}
	return ts
}
