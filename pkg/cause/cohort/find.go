package cohort

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"

	"github.com/triflow/triflow/pkg/otlp/semconv"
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
	// maxValues limits the values of one cohort.
	maxValues = 3
)

// callerKey matches the attributes that identify a caller or its software. A request arrives with them.
var callerKey = regexp.MustCompile(`(?i)(^|[._])((tenant|customer|account|org|organization|user|enduser|client)([._]?(id|name))?|version)$|` +
	`^user_agent\.|^http\.request\.header\.`)

// omitted stands for the value of an attribute that a span lacks. It is never a cohort, because masked
// values are omitted too.
const omitted = "\x00omitted"

// placeholder matches the values that stand for one that could not be determined.
var placeholder = regexp.MustCompile(`(?i)^[<(]?(unknown|undefined|unset|null|nil|none|anonymous|n/a|-|-1)[>)]?$`)

// preferredKeys orders the resource attributes that select the same requests. A narrower place claims less.
var preferredKeys = []semconv.Attribute{
	semconv.ServiceVersion, semconv.K8sPodName, semconv.ServiceInstanceID, semconv.K8sNodeName, semconv.HostName, semconv.AvailabilityZone,
}

// partition divides requests by an attribute value.
type partition struct {
	attribute
	// alternatives has further values of the dimension that belong to the cohort.
	alternatives []string
	// further, if set, is a second condition. The counts are then those of the requests that meet both.
	further      *partition
	cohort, rest count
	// controls is the part of rest that has another value of the dimension, or has its span without it.
	controls count
	// hasOtherValues is true if enough controls have another value.
	hasOtherValues bool
	// members and others have the requests of cohort and rest.
	members, others []request
	// alternations is how often a request of the cohort follows a control, or the reverse.
	alternations int
}

func divide(requests []request, a attribute, alternatives ...string) *partition {
	p := &partition{attribute: a, alternatives: alternatives}
	wasInCohort := false
	otherValues := 0

	for i := range requests {
		r := &requests[i]
		value := r.valueOf(a.dimension)
		isInCohort := value == a.value || slices.Contains(alternatives, value)
		isComparable := value != "" || r.omits(a.dimension)

		if isComparable {
			if isInCohort != wasInCohort && p.cohort.sampled+p.controls.sampled > 0 {
				p.alternations++
			}

			wasInCohort = isInCohort
		}

		if isInCohort {
			p.cohort.add(r)
			p.members = append(p.members, *r)

			continue
		}

		p.rest.add(r)
		p.others = append(p.others, *r)

		if isComparable {
			p.controls.add(r)
		}
		if value != "" {
			otherValues++
		}
	}

	p.hasOtherValues = otherValues >= minSampled
	return p
}

// values returns the values of the cohort.
func (p *partition) values() []string { return append([]string{p.value}, p.alternatives...) }

// share returns the fraction of the requests that are in the cohort.
func (p *partition) share() float64 {
	return p.cohort.requests / max(p.cohort.requests+p.rest.requests, 1)
}

// isComparable reports whether enough harmed and unharmed requests were sampled.
func (s *sample) isComparable() bool {
	all := countOf(s.during)
	return min(all.sampledHarmed, all.sampled-all.sampledHarmed) >= minSampled
}

// findCohort returns the partition of the requests during the harm that explains it best, or nil.
func (s *sample) findCohort() *partition {
	if !s.isComparable() {
		return nil
	}

	candidates := s.significantValues()
	candidates = candidates[:min(len(candidates), maxCandidates)]

	var best *partition
	for _, a := range candidates {
		if best = s.cohortOf(a); best != nil {
			break
		}
	}

	// Two faulty customers are not explained by a plan that they share with a healthy one.
	for _, a := range candidates {
		values := s.valuesLike(a)
		if len(values) < 2 || len(values) > maxValues || a.isFlag() {
			continue
		}

		p := s.cohortOf(attribute{dimension: a.dimension, value: values[0]}, values[1:]...)
		if p != nil && (best == nil || p.narrows(best)) {
			return p
		}
	}
	return best
}

// refine returns the part of a cohort to which a second attribute confines the harm, or else p. The other requests of
// p are the controls.
func (s *sample) refine(p *partition) *partition {
	within := sample{harm: s.harm, before: divide(s.before, p.attribute, p.alternatives...).members, during: p.members}

	further := within.findCohort()
	if further == nil || further.dimension == p.dimension || further.cohort.harmed < minCoverage*countOf(s.during).harmed {
		return p
	}

	return &partition{attribute: p.attribute, alternatives: p.alternatives, further: further, cohort: further.cohort, rest: p.rest.plus(further.rest)}
}

// cohortOf returns the partition by some values of a dimension if they are a cohort, or nil.
func (s *sample) cohortOf(a attribute, alternatives ...string) *partition {
	during := divide(s.during, a, alternatives...)
	if !during.standsOut() || !during.isConcurrent() || slices.ContainsFunc(during.values(), isSensitive) {
		return nil
	}

	before := divide(s.before, a, alternatives...)
	if !s.isConfined(before, during) || mayResultFromHarm(before, during) {
		return nil
	}
	return during
}

// valuesLike returns the sorted values of the dimension of a that are harmed at least half as often as a.
func (s *sample) valuesLike(a attribute) (values []string) {
	counts := map[string]count{}
	for i := range s.during {
		r := &s.during[i]
		value := r.valueOf(a.dimension)

		c := counts[value]
		c.add(r)
		counts[value] = c
	}

	own := counts[a.value]
	for value, c := range counts {
		if value != "" && c.sampledHarmed >= minSampled && 2*c.rate() >= own.rate() {
			values = append(values, value)
		}
	}

	slices.Sort(values)
	return values
}

// narrows reports whether the requests of a wider cohort that are not in p are hardly harmed.
func (p *partition) narrows(wider *partition) bool {
	within := divide(wider.members, p.attribute, p.alternatives...)
	return within.rest.sampled >= minSampled && within.cohort.rate() >= minRiskRatio*within.rest.rate()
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
			if f.Value != omitted && f.Value != "" {
				equivalent = append(equivalent, attribute{dimension: dimensions[f.Name], value: f.Value})
			}
		}

		slices.SortFunc(equivalent, byPreference)
		significant = append(significant, equivalent...)
	}
	return significant
}

// compare adds the requests during the harm to a comparison. It also returns the dimension of each feature name.
func (s *sample) compare() (*contrast.Contrast, map[string]dimension) {
	names, dimensions := map[dimension]string{}, map[string]dimension{}
	varying := varyingDimensions(s.during)

	for i, d := range varying {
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

		for _, d := range varying {
			if _, isPresent := values[d]; !isPresent && r.omits(d) {
				features = append(features, contrast.Feature{Kind: contrast.SpanAttribute, Name: names[d], Value: omitted})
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

// varyingDimensions returns the dimensions in which some requests differ, in a deterministic order.
func varyingDimensions(requests []request) []dimension {
	var all []attribute // the first value of each dimension
	counts, isKnown := map[attribute]int{}, map[dimension]bool{}

	for i := range requests {
		for a := range requests[i].attributes() {
			if !isKnown[a.dimension] {
				isKnown[a.dimension] = true
				all = append(all, a)
			}
		}

		for d, value := range requests[i].values() {
			counts[attribute{dimension: d, value: value}]++
		}
	}

	var varying []dimension
	for _, a := range all {
		if counts[a] < len(requests) {
			varying = append(varying, a.dimension)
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

// isSensitive reports whether a value looks like a credential or a hash. Personal data does not count: it is
// masked in the output, and the name of its attribute still describes the cohort.
func isSensitive(value string) bool {
	value = redact.Personal(value)
	return redact.Text(value) != value || redact.Telemetry(value) != value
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
	if s.harm.Kind != Slow {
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

	isFallback := placeholder.MatchString(during.value) || !during.hasOtherValues
	describesCaller := callerKey.MatchString(during.key) && !isFallback
	if during.isResource || during.isFlag() || describesCaller || leavesUnharmed(before, during) {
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

// leavesUnharmed reports whether a value of the baseline has become rare in unharmed requests. A result of the
// harm would be as frequent in them as before. This holds even if the cohort retries its requests.
func leavesUnharmed(before, during *partition) bool {
	const maxOfExpected = 0.25

	all := during.cohort.plus(during.rest)
	expectedSampled := before.share() * float64(all.sampled-all.sampledHarmed)
	expected := before.share() * (all.requests - all.harmed)
	return expectedSampled >= 2*minSampled && during.cohort.requests-during.cohort.harmed <= maxOfExpected*expected
}
