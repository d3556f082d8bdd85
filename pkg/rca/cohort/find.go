package cohort

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"

	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/trace/contrast"
)

const (
	// falseDiscoveryRate is low because the comparison is repeated as an incident grows.
	falseDiscoveryRate = 0.001
	// minSampled is the number of sampled requests that each side of a comparison needs.
	minSampled = 8
	// A cohort has at least minCoverage of the harm and at most maxShare of the requests.
	minCoverage, maxShare = 0.8, 0.8
	// minRiskRatio is how many times as often a request of the cohort is harmed as another one.
	minRiskRatio = 5
	// maxOtherSlowdown is the factor by which the median time of the other requests may rise.
	maxOtherSlowdown = 1.5
	// maxCandidates limits the significant values that are examined.
	maxCandidates = 64
)

// callerKey matches the attributes that identify a caller or its software. A request arrives with them.
var callerKey = regexp.MustCompile(`(?i)(^|[._])((tenant|customer|account|org|organization|user|enduser|client)([._]?(id|name))?|version)$|` +
	`^user_agent\.|^http\.request\.header\.`)

// preferredKeys orders the resource attributes that select the same requests. A narrower place claims less.
var preferredKeys = []semconv.Attribute{
	semconv.ServiceVersion, semconv.K8sPodName, semconv.ServiceInstanceID, semconv.K8sNodeName, semconv.HostName, semconv.AvailabilityZone,
}

// partition divides requests by an attribute value.
type partition struct {
	attribute
	cohort, rest count
	// controls is the part of rest that has another value of the dimension.
	controls count
	// others has the requests of rest.
	others []request
	// alternations is how often a request of the cohort follows a control, or the reverse.
	alternations int
}

func divide(requests []request, a attribute) *partition {
	p := &partition{attribute: a}
	wasInCohort := false

	for i := range requests {
		r := &requests[i]
		value := r.valueOf(a.dimension)
		isInCohort := value == a.value

		if value != "" {
			if isInCohort != wasInCohort && p.cohort.sampled+p.controls.sampled > 0 {
				p.alternations++
			}

			wasInCohort = isInCohort
		}

		if isInCohort {
			p.cohort.add(r)
			continue
		}

		p.rest.add(r)
		p.others = append(p.others, *r)

		if value != "" {
			p.controls.add(r)
		}
	}
	return p
}

// share returns the fraction of the requests that are in the cohort.
func (p *partition) share() float64 {
	return p.cohort.requests / max(p.cohort.requests+p.rest.requests, 1)
}

// findCohort returns the partition of the requests during the harm that explains it best, or nil.
func (s *sample) findCohort() *partition {
	all := countOf(s.during)
	if min(all.sampledHarmed, all.sampled-all.sampledHarmed) < minSampled {
		return nil
	}

	candidates := s.significantValues()
	for _, a := range candidates[:min(len(candidates), maxCandidates)] {
		during := divide(s.during, a)
		if !during.standsOut() || !during.isConcurrent() || isSensitive(a) {
			continue
		}

		before := divide(s.before, a)
		if s.isConfined(before, during) && !mayResultFromHarm(before, during) {
			return during
		}
	}
	return nil
}

// significantValues returns the values that are more frequent in harmed requests, by descending difference.
// A value that explains another one precedes it, because it has more of the harmed or fewer of the other requests.
func (s *sample) significantValues() (significant []attribute) {
	comparison, dimensions := s.compare()
	for _, finding := range comparison.Report(falseDiscoveryRate).Findings {
		features := finding.Features
		if finding.Difference.Value < 0 {
			features = finding.Complement
		}

		var equivalent []attribute
		for _, f := range features {
			equivalent = append(equivalent, attribute{dimension: dimensions[f.Name], value: f.Value})
		}

		slices.SortFunc(equivalent, byPreference)
		significant = append(significant, equivalent...)
	}
	return significant
}

// compare adds the requests during the harm to a comparison. It also returns the dimension of each feature name.
func (s *sample) compare() (*contrast.Contrast, map[string]dimension) {
	names, dimensions := map[dimension]string{}, map[string]dimension{}
	for i, d := range varyingDimensions(s.during) {
		names[d] = strconv.Itoa(i)
		dimensions[names[d]] = d
	}

	comparison := contrast.New()
	for i := range s.during {
		r := &s.during[i]
		values := r.values()

		var features []contrast.Feature
		for a := range r.attributes() {
			if name := names[a.dimension]; name != "" && values[a.dimension] != "" {
				features = append(features, contrast.Feature{Kind: contrast.SpanAttribute, Name: name, Value: a.value})
			}
		}

		set := contrast.Baseline
		if r.isHarmed {
			set = contrast.Selected
		}

		comparison.AddValues(set, r.weight, features)
	}
	return comparison, dimensions
}

// varyingDimensions returns the dimensions with more than one value, in a deterministic order.
func varyingDimensions(requests []request) (varying []dimension) {
	first, isVarying := map[dimension]string{}, map[dimension]bool{}
	for i := range requests {
		for a := range requests[i].attributes() {
			value, isKnown := first[a.dimension]
			switch {
			case !isKnown:
				first[a.dimension] = a.value
			case value != a.value && !isVarying[a.dimension]:
				isVarying[a.dimension] = true
				varying = append(varying, a.dimension)
			}
		}
	}
	return varying
}

// byPreference orders attributes that select the same requests.
func byPreference(a, b attribute) int {
	return cmp.Or(
		cmp.Compare(a.preference(), b.preference()),
		cmp.Compare(a.key, b.key), cmp.Compare(a.entity, b.entity), cmp.Compare(a.operation, b.operation),
	)
}

// preference is lowest for flags. The preferred resource attributes, the attributes of the caller and all others follow.
func (d dimension) preference() int {
	known, _ := semconv.Lookup([]byte(d.key))
	switch {
	case d.isFlag():
		return -1
	case slices.Contains(preferredKeys, known):
		return slices.Index(preferredKeys, known)
	case callerKey.MatchString(d.key):
		return len(preferredKeys)
	}
	return len(preferredKeys) + 1
}

// isSensitive reports whether a value looks like a credential or a hash.
func isSensitive(a attribute) bool {
	return redact.Text(a.value) != a.value || redact.Telemetry(a.value) != a.value
}

// standsOut reports whether the cohort is harmed far more often than the requests with other values. The
// attribute of a span that only harmed or only unharmed requests have does not stand out.
func (p *partition) standsOut() bool {
	hasSamples := p.cohort.sampledHarmed >= minSampled && p.controls.sampled >= minSampled
	isWorse := p.cohort.rate() >= minRiskRatio*max(p.controls.rate(), p.rest.rate())
	return hasSamples && isWorse && p.share() <= maxShare
}

// isConcurrent reports whether the cohort and the controls are mixed in time. Otherwise the value may only
// mark the period of the fault, as the name of a replaced pod does.
func (p *partition) isConcurrent() bool {
	// Bursts of requests alternate less often than a random order does (Wald and Wolfowitz 1940).
	const minAlternations, minOfRandom = 4, 0.25

	n, m := float64(p.cohort.sampled), float64(p.controls.sampled)
	random := 2 * n * m / (n + m)
	return float64(p.alternations) >= max(minAlternations, minOfRandom*random)
}

// isConfined reports whether the cohort became worse than in the baseline, and the other requests did not.
func (s *sample) isConfined(before, during *partition) bool {
	cohortExcess := during.cohort.harmed - before.cohort.rate()*during.cohort.requests
	otherExcess := max(0, during.rest.harmed-before.rest.rate()*during.rest.requests)
	isNew := 2*cohortExcess >= during.cohort.harmed
	if !isNew || cohortExcess < minCoverage*(cohortExcess+otherExcess) {
		return false
	}
	if s.harm.Kind != harm.Slow {
		return true
	}

	// If all requests slow down, those that were already the slowest exceed the limit first.
	usual, current := quantile(before.others, 0.5), quantile(during.others, 0.5)
	return before.rest.sampled >= minSampled && current.Seconds() <= maxOtherSlowdown*usual.Seconds()
}

// mayResultFromHarm reports whether a value may be set because a request is harmed. Such a value becomes more
// frequent with the harm, whereas a property of the requests is as frequent as in the baseline.
func mayResultFromHarm(before, during *partition) bool {
	const maxStandardErrors = 3

	if during.isResource || during.isFlag() || callerKey.MatchString(during.key) {
		return false
	}
	if 2*before.share() < during.share() {
		return true
	}

	allBefore, allDuring := before.cohort.plus(before.rest), during.cohort.plus(during.rest)
	variance := during.share() * (1 - during.share()) * (1/allBefore.effectiveSize() + 1/allDuring.effectiveSize())
	riseOfOutcome := (1 - before.share()) * during.cohort.harmed / allDuring.requests
	return during.share()-before.share() > max(riseOfOutcome/2, maxStandardErrors*math.Sqrt(variance))
}
