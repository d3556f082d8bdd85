package incident

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
)

// widerFactor is the factor by which a wider level of an operation must show more harm to replace a narrower level. Their
// alerts begin and end in different windows. It is a guess.
const widerFactor = 1.2

// Harm is one kind of harm to one operation, as users see it. It merges the alerts of all levels and variants.
type Harm struct {
	Key
	// Alerts has the merged alerts, in the order in which they have joined.
	Alerts Group
	// Main is the alert that shows the harm best.
	Main *alert.Alert
	// Severity is the highest of Alerts.
	Severity alert.Severity
	// Start, Last and Resolved cover all of Alerts. Resolved is 0 while any of them fires.
	Start, Last, Resolved int64
	// Total counts each request once.
	Total detect.Tally

	// counted has the alerts that Total adds up.
	counted Group
}

// Key identifies a Harm within its incident.
type Key struct {
	// Operation is empty if the harm concerns the whole service.
	ServiceID, Operation, OwnerID string
	Kind                          detect.Kind
	IsChronic                     bool
}

func keyOf(a *alert.Alert) Key {
	return Key{ServiceID: a.ServiceID, Operation: a.Name, OwnerID: a.OwnerID, Kind: a.Kind, IsChronic: isChronic(a)}
}

// Whole returns the key of the same harm to the whole service.
func (k Key) Whole() Key {
	k.Operation = ""
	return k
}

// Harms returns the harms of a group in the order in which they have joined. The alerts of a whole service belong to its most
// harmed operation, unless only they page.
func (g Group) Harms() []*Harm {
	var harms []*Harm

	for _, alerts := range split(g, keyOf) {
		harms = append(harms, newHarm(alerts))
	}

	var distinct []*Harm

	for _, h := range harms {
		if named := h.largestPart(harms); named != nil {
			named.absorb(h.Alerts)
		} else {
			distinct = append(distinct, h)
		}
	}

	return distinct
}

// split divides alerts by a key, and keeps their order.
func split[K comparable](g Group, keyOf func(*alert.Alert) K) (parts []Group) {
	indexes := map[K]int{}

	for _, a := range g {
		i, isKnown := indexes[keyOf(a)]
		if !isKnown {
			i = len(parts)
			indexes[keyOf(a)] = i

			parts = append(parts, nil)
		}

		parts[i] = append(parts[i], a)
	}

	return parts
}

func newHarm(alerts Group) *Harm {
	h := &Harm{Key: keyOf(alerts[0]), Start: alerts[0].Start, counted: alerts.Deciding().disjoint()}
	h.Total = h.counted.sum()
	h.Main = slices.MaxFunc(h.counted, func(a, b *alert.Alert) int { return cmp.Compare(a.Total.Excess(), b.Total.Excess()) })
	h.absorb(alerts)

	return h
}

// absorb adds alerts whose requests are counted already.
func (h *Harm) absorb(alerts Group) {
	h.Alerts = append(h.Alerts, alerts...)
	deciding := h.Alerts.Deciding()

	h.Start, h.Last = deciding.Range()
	h.Resolved = 0

	for _, a := range deciding {
		h.Severity = max(h.Severity, a.Severity)

		if !deciding.IsOpen() {
			h.Resolved = max(h.Resolved, a.Resolved)
		}
	}
}

// largestPart returns the named operation that stands for the harm to a whole service, or nil.
func (h *Harm) largestPart(harms []*Harm) (largest *Harm) {
	if h.Operation != "" {
		return nil
	}

	for _, part := range harms {
		isPart := part != h && part.Whole() == h.Key && (part.Pages() || !h.Pages())

		if isPart && (largest == nil || part.Total.Excess() > largest.Total.Excess()) {
			largest = part
		}
	}

	return largest
}

// Pages reports whether the harm is more than a notice.
func (h *Harm) Pages() bool { return h.Severity > alert.Notice }

// CountsRequests reports whether Total counts requests, calls or messages. Otherwise it counts windows.
func (h *Harm) CountsRequests() bool { return countsRequests(h.Main) || h.Kind == detect.LostContext }

// countsRequests reports whether an alert counts harmed requests or calls, from spans or from a request metric.
func countsRequests(a *alert.Alert) bool {
	return !a.IsSymptom() || a.Class == detect.Entry && a.Metric != ""
}

// Errors returns the messages of the harm, most frequent first.
func (h *Harm) Errors() []alert.Error {
	var merged alert.Alert
	for _, a := range h.counted {
		merged.Parts = append(merged.Parts, a.Parts...)
	}

	return merged.Errors()
}

// disjoint returns those alerts of one kind and owner that show most of the harm without counting a request twice. They are
// of one level of the operation and, for a slowdown, of one threshold.
func (g Group) disjoint() (best Group) {
	type measure struct {
		class              detect.Class
		hasName, hasDetail bool
		threshold          string
	}

	candidates := split(g, func(a *alert.Alert) measure {
		m := measure{class: a.Class, hasName: a.Name != "", hasDetail: a.Detail != ""}
		if a.Kind == detect.Slow {
			m.threshold = a.Variant
		}

		return m
	})

	var bestScore float64

	for _, c := range candidates {
		total := c.sum()

		// Users know an operation by its name, so that level is preferred.
		score := total.Excess()
		if c[0].Name != "" && c[0].Detail == "" {
			score *= widerFactor
		}

		if best == nil || score > bestScore {
			best = c
			bestScore = score
		}
	}

	return best
}

// sum adds up disjoint alerts. Concurrent alerts of one operation, as for two status codes, share their requests.
func (g Group) sum() (total detect.Tally) {
	for i, a := range g {
		isConcurrent := func(b *alert.Alert) bool { return a.Operation == b.Operation && a.Start < b.Last && b.Start < a.Last }

		if slices.ContainsFunc(g[:i], isConcurrent) {
			total.Add(detect.Tally{Harmed: a.Total.Harmed, Expected: a.Total.Expected, AddedSeconds: a.Total.AddedSeconds}, 1)
		} else {
			total.Add(a.Total, 1)
		}
	}

	total.Requests = max(total.Requests, total.Harmed)

	return total
}
