package cohort

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
)

// Source is the attribute value that most of the added requests of an entry have.
type Source struct {
	Key, Value string
	// Statement has the counts in one sentence.
	Statement string
}

// FindSource returns the caller that sends most of the requests that an entry has gained in the fault of w, or nil. Only
// an attribute that identifies a caller counts, and only if most earlier requests had another value.
func FindSource(s *evidence.Snapshot, entry Entry, w evidence.Window) *Source {
	var before, during []request

	for i := range s.Traces {
		for _, r := range requestsOf(&s.Traces[i], entry, nil) {
			switch {
			case s.Traces[i].Start <= s.AttributesSince:
			case w.Fault.Contains(r.end):
				during = append(during, r)
			case w.InBaseline(r.end):
				before = append(before, r)
			}
		}
	}

	var best *partition

	for _, a := range callerAttributes(during) {
		p := divide(during, a)
		isAdded := p.cohort.sampled >= minSampled && 2*p.share() > 1 && 2*divide(before, a).share() < p.share()

		if isAdded && len(before) >= minSampled && !isSensitive(a.value) && (best == nil || p.share() > best.share()) {
			best = p
		}
	}

	if best == nil {
		return nil
	}

	statement := fmt.Sprintf("%d of %d sampled requests to %s have %s=%s, compared with %d of %d before.",
		best.cohort.sampled, len(during), entry.Name(), best.key, best.value, divide(before, best.attribute).cohort.sampled, len(before))

	return &Source{Key: best.key, Value: best.value, Statement: statement}
}

// callerAttributes returns the values that identify the caller in the entry spans of over half of some requests. A user
// agent precedes an address, because it says more.
func callerAttributes(requests []request) (frequent []attribute) {
	counts := map[attribute]int{}

	for i := range requests {
		s := requests[i].spans[0]

		for _, a := range s.Attributes {
			if !a.Resource && (callerKey.MatchString(a.Key) || sourceKey.MatchString(a.Key)) {
				counts[attribute{dimension: dimension{entity: s.Entity, operation: s.Name, key: a.Key}, value: a.Value}]++
			}
		}
	}

	for a, count := range counts {
		if 2*count > len(requests) {
			frequent = append(frequent, a)
		}
	}

	slices.SortFunc(frequent, func(a, b attribute) int { return cmp.Or(byPreference(a, b), cmp.Compare(a.value, b.value)) })
	return frequent
}

// sourceKey matches the attributes that identify a caller besides those of callerKey.
var sourceKey = regexp.MustCompile(`^(client\.address|http\.(client_ip|user_agent))$`)
