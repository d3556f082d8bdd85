package diff

import "time"

// These numbers began as guesses, and were checked on the healthy minutes and the faults of five real
// applications. Nothing notable differed in 82 of their 84 healthy minutes. Expect less on other systems.
const (
	// minSurprise is the log likelihood ratio from which a count differs from its expectation.
	minSurprise = 4
	// usualVariation is the factor by which the rate of an error or a log template varies in a healthy system.
	usualVariation = 2
	// minNotableCount is the number of errors, log records or unfinished requests that is notable.
	minNotableCount = 3
	// minNotableSlots is the number of slots that distinguishes a lasting slowdown from a pause.
	minNotableSlots = 3
	// minBaselineCount is the number of spans from which a step has a usual duration.
	minBaselineCount = 4

	// A span is slow if it takes slowFactor times its usual 90th percentile, plus slowMarginSeconds.
	slowFactor        = 2
	slowMarginSeconds = 0.002
	// minSlowdown is the factor by which a mean must grow to be notable.
	minSlowdown = 3
	// minAlertedSlowdown replaces it for the entity of a user's alert. It is a guess.
	minAlertedSlowdown = 2
	// harmfulSeconds is the added time that counts as much as one failed request.
	harmfulSeconds = 1
	// minListedHarm is the harm below which a slowdown is omitted.
	minListedHarm = 0.5

	// countFactor is the factor by which a number of calls or requests must grow or shrink.
	countFactor = 3
	// metricFactor is the factor by which a metric must leave the range of its baseline.
	metricFactor = 2.5
	// maxWorkingErrorShare is the share of usual errors up to which requests are said to work.
	maxWorkingErrorShare = 0.1
	// dominantShare is the share of the harm that one replica, version or address must have to be named.
	dominantShare = 0.9

	// ChangeLookback is the time before a period in which changes and new versions are listed.
	ChangeLookback = 5 * time.Minute
	// restartLookback is the time before a period in which restarts are listed.
	restartLookback = 30 * time.Second
)

// A finding with the largest harm has the weight 1. These are the weights of the other findings.
const (
	weightChange     = 0.9
	weightSilence    = 0.9
	weightBadState   = 0.9
	weightErrorLog   = 0.7
	weightRestart    = 0.6
	weightCount      = 0.5
	weightEntry      = 0.35
	weightMetric     = 0.35
	weightRoutineLog = 0.3
	weightRepeated   = 0.2
	weightUnchanged  = 0.1
)

// These factors lower the weight of a finding.
const (
	// factorUnrelated applies if none of its entities is harmed.
	factorUnrelated = 0.6
	// factorMinor applies if it is not notable.
	factorMinor = 0.4
	// factorSameKind applies for each earlier finding of its kind, and factorSameSubject if that also has its entity.
	factorSameKind    = 0.85
	factorSameSubject = 0.5
	// factorRepeated applies if an earlier finding quotes the same message or counts the same requests.
	factorRepeated = 0.3
	// factorOtherRoute applies to the logs of the routes that are not in scope.
	factorOtherRoute = 0.05
)
