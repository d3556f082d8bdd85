package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/test/simulation/model"
	"github.com/triflow/triflow/test/simulation/scenario"
)

// Outcome is the quality of the first page of a fault.
type Outcome string

// The outcomes.
const (
	// Right has the changed component and a fault type that describes the change.
	Right Outcome = "right"
	// Unknown has another suspect, has the changed component without a fault type, or has it as an unidentified dependency.
	Unknown Outcome = "unknown"
	// Wrong has another component or another fault type.
	Wrong  Outcome = "wrong"
	Missed Outcome = "missed"
)

// A page belongs to a change from clockError before it to lateness after its harm. In hindsight, its time is the start
// of the incident, which is only an estimate.
const clockError, hindsightError, lateness = 5 * time.Second, time.Minute, 2 * time.Minute

// Fault is a change with serious harm, and its first page.
type Fault struct {
	model.Harm
	Outcome Outcome
	// Page is zero if the fault was missed.
	Page Message
	// BlamesHealthy is true if the page is wrong about the component.
	BlamesHealthy bool
}

// Grade is the comparison of the pages with the truth.
type Grade struct {
	Faults []Fault
	// Extra has the further pages during faults, and False the pages outside them. Neither has the first page about a
	// change that did some harm, or one about telemetry that the scenario withholds.
	Extra, False []Message
}

// IsPerfect reports whether each fault has the right first page, and there is no other.
func (g Grade) IsPerfect() bool { return g.Defect() == "" }

// Defect describes the worst shortcoming, or returns "". Results with the same text fail in the same way.
func (g Grade) Defect() string {
	for _, f := range g.Faults {
		switch f.Outcome {
		case Right:
		case Missed:
			return fmt.Sprintf("%s: %s", f.Change, f.Outcome)
		default:
			return fmt.Sprintf("%s: %s: %s %s", f.Change, f.Outcome, f.Page.Component, f.Page.FaultType)
		}
	}

	switch {
	case len(g.False) > 0:
		return fmt.Sprintf("false page: %s %s", g.False[0].Component, g.False[0].FaultType)
	case len(g.Extra) > 0:
		return fmt.Sprintf("extra page: %s %s", g.Extra[0].Component, g.Extra[0].FaultType)
	}
	return ""
}

// Grade compares the pages with the truth.
func (r *Result) Grade() (g Grade) {
	var pages []Message

	for _, m := range r.Messages {
		if m.IsPage && !(m.IsAboutTelemetry && r.withholdsTelemetry(m.At)) {
			pages = append(pages, m)
		}
	}

	// A lesser harm may be reported, by a page that is not about a fault too.
	for _, h := range r.Harms {
		i := slices.IndexFunc(pages, func(m Message) bool { return r.isAbout(h, m) && !r.isAboutFault(m) })
		if !h.IsSerious() && !h.IsZero() && i >= 0 {
			pages = slices.Delete(pages, i, i+1)
		}
	}

	for _, h := range r.Harms {
		if !h.IsSerious() {
			continue
		}

		f := Fault{Harm: h, Outcome: Missed}

		if i := r.firstPage(h, pages); i >= 0 {
			f.Page = pages[i]
			pages = slices.Delete(pages, i, i+1)
		} else {
			f.Page = r.sharedPage(h, g.Faults)
		}

		if f.Page.IsPage {
			f.Outcome = r.outcome(h.Change, f.Page.Answer)
			f.BlamesHealthy = f.Outcome == Wrong && !r.locates(h.Change, f.Page.Answer)
		}

		g.Faults = append(g.Faults, f)
	}

	for _, m := range pages {
		if slices.ContainsFunc(r.Harms, func(h model.Harm) bool { return !h.IsZero() && r.isDuring(h, m) }) {
			g.Extra = append(g.Extra, m)
		} else {
			g.False = append(g.False, m)
		}
	}
	return g
}

func (r *Result) isDuring(h model.Harm, m Message) bool {
	return h.Change.At-r.tolerance() <= m.At && m.At <= max(h.Change.End(r.Scenario.Duration), h.End)+lateness
}

// isAbout reports whether a message has the time and the component of a change.
func (r *Result) isAbout(h model.Harm, m Message) bool {
	return r.isDuring(h, m) && r.locates(h.Change, m.Answer)
}

func (r *Result) isAboutFault(m Message) bool {
	return slices.ContainsFunc(r.Harms, func(h model.Harm) bool { return h.IsSerious() && r.isAbout(h, m) })
}

func (r *Result) tolerance() time.Duration {
	if r.IsHindsight {
		return hindsightError
	}
	return clockError
}

// withholdsTelemetry reports whether a change of the Collector has begun by a time.
func (r *Result) withholdsTelemetry(at time.Duration) bool {
	return slices.ContainsFunc(r.Scenario.Changes, func(c scenario.Change) bool {
		return c.Component == scenario.CollectorName && c.At-r.tolerance() <= at && at <= c.End(r.Scenario.Duration)+lateness
	})
}

// firstPage returns the index of the first page during a fault that is not about another fault, or -1.
func (r *Result) firstPage(h model.Harm, pages []Message) int {
	for i, m := range pages {
		if r.isAbout(h, m) || r.isDuring(h, m) && !r.isAboutFault(m) {
			return i
		}
	}
	return -1
}

// sharedPage returns the page of another fault of the same component at the same time, or the zero value.
func (r *Result) sharedPage(h model.Harm, others []Fault) Message {
	for _, other := range others {
		if other.Change.Component == h.Change.Component && other.Page.IsPage && r.isDuring(h, other.Page) {
			return other.Page
		}
	}
	return Message{}
}

func (r *Result) outcome(c *scenario.Change, a Answer) Outcome {
	isLocated := r.locates(c, a)

	// The caller stands for a dependency that the telemetry does not name.
	isUnidentified := strings.Contains(a.Title, "unidentified") && slices.Contains(r.Scenario.Callers(c.Component), a.Component)

	switch {
	case a.Verdict == "inconclusive" && !isLocated, isUnidentified, a.Component == scenario.NoComponent && !isLocated, isLocated && a.FaultType == "unknown":
		return Unknown
	case isLocated && slices.Contains(r.faultTypes(c), a.FaultType):
		return Right
	}
	return Wrong
}

// locates reports whether an answer has the component of a change, or another in which the change can be undone.
func (r *Result) locates(c *scenario.Change, a Answer) bool {
	// Without an entity of its own, the fault type names the change.
	return isPlaceOf(r.Scenario, c, a.Component) || !HasEntity(c) && slices.Contains(r.faultTypes(c), a.FaultType)
}

// HasEntity reports whether a change is in a component that the telemetry can name.
func HasEntity(c *scenario.Change) bool {
	kind := scenario.KindOf(c.Component)
	return kind != scenario.Host && kind != scenario.Resolver && c.Parameter != scenario.Crawler && c.Parameter != scenario.Traffic
}

// IsCause reports whether the entity with an ID is a right answer for a change of a scenario.
func IsCause(s *scenario.Scenario, c *scenario.Change, id string) bool {
	return isPlaceOf(s, c, componentOf(s, id))
}

func isPlaceOf(s *scenario.Scenario, c *scenario.Change, component string) bool {
	isCaller := slices.Contains(s.Callers(c.Component), component) && (c.Caller == "" || c.Caller == component)
	isDisagreement := c.Parameter == scenario.Denied || c.Parameter == scenario.MissingColumn || c.Parameter == scenario.MeshLimit ||
		c.Parameter == scenario.Hits

	return component == c.Component || isCaller && isDisagreement
}

// faultTypes returns those that lead an engineer to a change.
func (r *Result) faultTypes(c *scenario.Change) []string {
	types := mechanisms(c)

	beginsWithDeploy := slices.ContainsFunc(r.Scenario.Changes, func(other scenario.Change) bool {
		return other.ByDeploy && other.Component == c.Component && (other.At-c.At).Abs() <= clockError
	})

	if beginsWithDeploy {
		types = append(types, "bad_deploy")
	}
	if c.Replica > 0 && scenario.KindOf(c.Component) == scenario.Service {
		types = append(types, "bad_instance")
	}
	return types
}

func mechanisms(c *scenario.Change) []string {
	switch scenario.KindOf(c.Component) {
	case scenario.Host:
		return []string{"bad_node"}
	case scenario.Resolver:
		return []string{"dns_failure"}
	}

	switch c.Parameter {
	case scenario.Running:
		return []string{"down", "unavailable_dependency", "consumer_lag"}
	case scenario.Frozen:
		return []string{"down", "unavailable_dependency", "slow_dependency", "slow_code", "queueing", "consumer_lag"}
	case scenario.Errors:
		if scenario.KindOf(c.Component) != scenario.Service {
			return []string{"errors", "unavailable_dependency"}
		}
		return []string{"errors"}
	case scenario.Panics, scenario.MissingColumn, scenario.Timeout:
		return []string{"errors", "bad_config"}
	case scenario.Work, scenario.Cores:
		return []string{"slow_code", "slow_dependency", "cpu", "queueing", "consumer_lag"}
	case scenario.Wait:
		return []string{"slow_code", "slow_dependency", "consumer_lag"}
	case scenario.Latency, scenario.Lock, scenario.Workers:
		return []string{"queueing", "slow_dependency"}
	case scenario.Heap:
		return []string{"memory"}
	case scenario.MemoryLeak:
		return []string{"memory", "crash_loop", "down"}
	case scenario.Queries, scenario.Hits:
		return []string{"changed_code_path"}
	case scenario.Leak, scenario.Pool:
		return []string{"pool_exhaustion"}
	case scenario.Consuming, scenario.Consumers:
		return []string{"consumer_lag"}
	case scenario.Denied:
		// The labels of the newsroom recordings accept an unavailable store. Report 61 rejects an unavailable API.
		if scenario.KindOf(c.Component) != scenario.ThirdParty {
			return []string{"access_denied", "errors", "bad_config", "unavailable_dependency"}
		}
		return []string{"access_denied", "errors", "bad_config"}
	case scenario.ExpiredCertificate:
		return []string{"tls_failure"}
	case scenario.RateLimit:
		return []string{"rate_limited"}
	case scenario.MeshLimit:
		return []string{"rate_limited", "pool_exhaustion", "overload", "bad_config"}
	case scenario.Crawler, scenario.Traffic:
		return []string{"overload"}
	}
	return nil
}
