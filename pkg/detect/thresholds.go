package detect

import (
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
)

// These numbers were set on the recordings of the lab and on generated weeks. See docs/design.md#the-alert-loop.

// Threshold is the evidence, in nats, at which a test fires. A test at the limit of normal then has at least 9 days between false alarms.
const Threshold = 12

// The tests of shares.
const (
	// tolerance is the multiple of the usual share that is still normal.
	tolerance = 2
	// alternativeStep makes the alternatives 6, 36 and 216 times normal.
	alternativeStep = 6
	// maxShare allows for the requests that succeed in every fault.
	maxShare = 0.9
	// priorHarm is added to the harmed requests of the profile, so that a rare operation has the benefit of the doubt.
	priorHarm = 0.1

	// A floor is the lowest share that counts as normal. An alert needs about three times as much.
	failureFloor = 0.002
	// rejectionFloor allows for the mistakes of users.
	rejectionFloor = 0.01
	// stallFloor is the tail of a real API.
	stallFloor = 0.01
	// slowFloor is how far drift moves the tail of a route with a wide distribution.
	slowFloor = 0.1
	// delayFloor is the share above usualQuantile.
	delayFloor = 0.25
	// absenceFloor allows for lost exports.
	absenceFloor = 0.1
	// logFloor is a share of windows.
	logFloor = 0.03
)

// The duration of one request. A busy machine or a cold process doubles durations, so that is no harm.
const (
	// usualQuantile defines the usual duration.
	usualQuantile = 0.75
	// minSamples is the number of requests below which the wider level speaks for an operation.
	minSamples = 4
	// minOwnerShare is the share of the requests of an entry from which those of one owner have their own usual duration.
	minOwnerShare = 0.02

	// levelRequests is the number of consecutive requests that have one level. A new profile assumes priorLevels with the
	// deviation priorDrift. Two real services had 0.26 and 0.39.
	levelRequests = 20
	priorLevels   = 3
	priorDrift    = 0.3

	// A request is delayed, slow or stalled beyond a multiple of its usual duration, plus a margin.
	delayFactor        = 1.5
	delayMarginSeconds = 0.005
	slowFactor         = 3
	slowMarginSeconds  = 0.05
	stallFactor        = 10
	stallMarginSeconds = 0.5
	// minReleased stalled requests in one window, with a mean wait of minHangSeconds, are the end of a hang.
	minReleased    = 8
	minHangSeconds = 25
	// backgroundMarginSeconds is added to each margin for a job or a message, because no user waits for it.
	backgroundMarginSeconds = 1
)

// The profile.
const (
	// warmUp is the time in which the first telemetry is only learned.
	warmUp = 50 * time.Second
	// LearningDelay is the age at which a window is learned. Most alerts fire sooner, so their windows are left out.
	LearningDelay = time.Minute
	// recentWindows is the number of windows that are kept, for the start of a chart.
	recentWindows = int(3 * time.Minute / eventtime.Step)
	// referenceTime is the time for which a test compares with the profile as it was when the test began.
	referenceTime = 6 * time.Hour
	// halfLife is far longer than drift or a creeping slowdown, so neither becomes normal.
	halfLife = 48 * time.Hour
	// Retention is the time after which an absent operation is forgotten. It includes the same weekday.
	Retention = 8 * 24 * time.Hour
	// forgottenCount is the count below which a harm or a log message is forgotten.
	forgottenCount = 0.05
	// rateForgetting is per window, so that a recent rate covers about 3 minutes.
	rateForgetting = 0.03
	// usualShare is the share of some spans from which their callee or their kind is the usual one.
	usualShare = 0.5

	// An operation beyond these limits counts at its wider level. Anything else beyond them is ignored.
	maxOperations        = 100_000
	maxServiceOperations = 5000
	maxSenders           = 20_000
	// maxKinds limits each map of one operation or service, such as its harms or its log messages.
	maxKinds = 500
	// maxExamples limits Observation.Examples.
	maxExamples = 32
)

// Absence.
const (
	// minGaps is the multiple of its longest gap for which something must have been seen before it is missed.
	minGaps = 4
	// minGapFactor is the multiple of its longest gap for which it must be absent. A factor of 2 paged at night.
	minGapFactor = 3
	// maxLearnedGap is the longest time without any telemetry that counts as an ordinary gap. Metrics are exported every minute.
	maxLearnedGap = 65 * time.Second
	// minResumedGap is the number of windows without telemetry after which senders may resume at different times.
	minResumedGap = 6
	// idleTime is the time for which a running service may be without requests.
	idleTime = 2 * time.Minute
	// rebalanceTime is the time for which messages may wait. Kafka reassigns the partitions of a replaced consumer after 45 s.
	rebalanceTime = time.Minute
	// longPollTime is the time for which the background calls to a service may be absent, because a long poll has a span only when
	// it ends. Most long polls last up to a minute.
	longPollTime = 75 * time.Second
	// failedScrapeEvidence is the evidence of a window without requests while scrapes fail, in nats. The alert then takes 40 s, which
	// exceeds the restart of a process.
	failedScrapeEvidence = 1.5
	// replicaWatch is the silence after which a replica has been removed.
	replicaWatch = 15 * time.Minute
	// OutageTime is the time without any telemetry that pages, and steadyTime the time for which it must have arrived before.
	OutageTime = 2 * time.Minute
	steadyTime = 3 * time.Minute

	// Traffic is tested for lowTraffic against lowestNormalTraffic, as shares of a low estimate from similar days.
	lowTraffic          = 0.25
	lowestNormalTraffic = 0.6
	// burstiness is the ratio of the variance to the mean of the requests per minute in a real web log.
	burstiness = 5
	// lowTrafficTime is the time after which low traffic is an alert.
	lowTrafficTime = 30 * time.Minute
)

// Notices.
const (
	// noticeTime is the time for which a change without harm must last.
	noticeTime = 45 * time.Second
	// chronicTime is the time for which an operation must have failed from its start. A starting system fails for a while.
	chronicTime = 2 * time.Minute
	// callFactor is the factor by which the calls per request must grow or shrink.
	callFactor = 5
	// rareLogShare is the share of healthy windows below which a warning or an error is rare.
	rareLogShare = 0.03
	// logPageTime is the time for which rare errors must be logged before they page, because a restart logs errors too.
	logPageTime = 45 * time.Second
)
