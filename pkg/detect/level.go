package detect

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/stats/exphist"
)

// The limits of gauges. They were set on PetShop, Cloud-OpsBench and the Microsoft Cloud Monitoring data set.
const (
	// highQuantile is the upper end of the usual range, which a level must exceed by rangeFactor.
	highQuantile = 0.98
	rangeFactor  = 1.25

	// A level must also exceed its median by a factor and by a margin.
	latencyFactor        = 1.5
	latencyMarginSeconds = 0.015
	// bucketFactor is the ratio of the default bounds of histograms. A few requests move an upper quantile into the next bucket.
	bucketFactor = 2.5
	errorMargin  = 0.01
	grossFactor  = 4
	// cpuMargin is a tenth of a core or of the limit. From the utilization cpuSaturation, queueing delay grows steeply.
	cpuMargin     = 0.1
	cpuSaturation = 0.8
	// memoryMarginBytes exceeds the young generation of a small heap, and memoryMargin is the same as a part of the limit.
	memoryMarginBytes = 48 << 20
	memoryMargin      = 0.25
	// backlogMargin is a number of waiting messages that one batch does not reach.
	backlogMargin = 10

	// smoothingTime is the time for which one spike shows in a gauge that its sender averages over a minute.
	smoothingTime = 75 * time.Second
	// No averaged spike explains an error ratio of outageRatio, or a latency of outageFactor times its median for stallTime.
	outageRatio  = 0.05
	outageFactor = 20
	stallTime    = time.Minute
	// Below minGaugeRequests, one cold start dominates a gauge. Below minGaugeFailures, failures are chance.
	minGaugeRequests = 40
	minGaugeFailures = 5
	// minOutageRequests replaces minGaugeRequests from outageFactor, because few such requests end.
	minOutageRequests = 10

	// gaugeEvidence is the evidence of one level for or against harm, in nats for each window.
	gaugeEvidence = 3
)

// Quantity describes the values of a gauge.
type Quantity struct {
	// Unit is "s" for a latency in a known unit.
	Unit     string
	Quantile float64
	// Capacity and MinChange are as in semantics.Properties, but in Unit.
	Capacity, MinChange float64
	// IsRatio is true for the share of the requests that fail, from 0 to 1. IsSum is true if the series of an instance are parts.
	IsRatio, IsSum bool
	// Peak is the highest value that was sent.
	Peak float64
}

// gaugeRun adds up the periods in which a gauge is high. The sums are NaN if they are unknown.
type gaugeRun struct{ Requests, Failures float64 }

// normalize returns the value of a point so that a high one is harmful, or false if it has none. traffic may be nil.
func (q *Quantity) normalize(p, traffic *series.Point) (value float64, ok bool) {
	m := p.Meaning

	if value = p.Value; p.Type == series.Counter {
		value = p.Count / p.Interval().Seconds()
	}

	*q = Quantity{Unit: m.Unit, Quantile: m.Quantile, Capacity: m.Capacity, MinChange: m.MinChange, IsSum: m.Sum, Peak: max(q.Peak, value)}

	full := 1.0
	if m.Unit == "%" || q.Peak > maxMeasuredShare {
		full = 100
	}

	switch seconds := semantics.SecondsPer(m.Unit); {
	case value < 0, traffic != nil && traffic.Value <= 0:
		return 0, false
	case m.Class == semantics.Availability:
		// An availability that has always been 0 was never measured.
		return q.asRatio(1 - value/full), q.Peak > 0
	case m.Class == semantics.Errors && p.Type == series.Gauge && q.Peak <= m.Capacity && m.Capacity > 0:
		return q.asRatio(value / m.Capacity), true
	case m.Class == semantics.Errors && traffic != nil && p.Type == traffic.Type && m.Unit == traffic.Meaning.Unit:
		return q.asRatio(value / traffic.Value), true
	case m.Class == semantics.Latency && seconds > 0:
		q.Unit = "s"
		q.MinChange *= seconds
		value *= seconds
	case m.Class == semantics.CPU && m.Capacity == 1:
		q.Capacity *= full
		q.MinChange *= full
	}

	// Senders report 0 for the latency of an interval without requests.
	return value, value > 0 || m.Class != semantics.Latency
}

func (q *Quantity) asRatio(share float64) float64 {
	q.IsRatio = true
	q.MinChange = 0

	return min(1, max(0, share))
}

// effect returns the factor and the margin by which a level must exceed its median to matter.
func (g *gauge) effect() (factor, margin float64) {
	switch kind := g.Subject.Kind; {
	case g.IsRatio:
		return tolerance, errorMargin
	case kind == Failed:
		return grossFactor, 0
	case kind == Slow:
		return g.latencyEffect()
	case kind == HighCPU:
		return grossFactor, cpuMargin * max(1, g.Capacity)
	case kind == HighMemory && g.Unit == "By":
		return grossFactor, memoryMarginBytes
	case kind == HighMemory:
		return grossFactor, memoryMargin * max(1, g.Capacity)
	}

	return grossFactor, backlogMargin
}

// latencyEffect allows for the scheduling delays that upper quantiles collect.
func (g *gauge) latencyEffect() (factor, marginSeconds float64) {
	factor = latencyFactor
	marginSeconds = latencyMarginSeconds

	if g.Quantile > 0.5 {
		if factor = bucketFactor; g.Quantile > 0.95 {
			factor *= bucketFactor
		}

		marginSeconds = latencyMarginSeconds * factor
	}

	if g.Unit != "s" {
		return factor, 0
	}

	return factor, marginSeconds
}

// limit returns the highest level that is normal.
func (g *gauge) limit(median float64) float64 {
	factor, margin := g.effect()
	limit := max(factor*median, median+max(margin, g.MinChange))

	if g.Subject.Kind == HighCPU && g.Capacity > 0 {
		limit = min(limit, max(cpuSaturation*g.Capacity, tolerance*median))
	}

	high := g.Usual.quantile(highQuantile)
	if g.IsRatio {
		return min(max(limit, rangeFactor*high), (1+high)/2)
	}

	// A few levels are unlikely to include the upper end of their range.
	if isYoung := g.Usual.Added*(1-highQuantile) < 1; isYoung && g.Subject.Kind == Slow {
		high = max(high, median*g.Usual.predictedFactor(highQuantile))
	}

	return max(limit, rangeFactor*high)
}

// test ends the current period and compares its level with the usual range. It returns nil if that is not known yet.
func (g *gauge) test(now int64, e *measured) *Observation {
	value, requests, failures := g.close(now)

	if g.Usual.Added < minGaugePoints || elapsed(g.First, now) < minGaugeAge {
		g.Usual.add(value, 1)
		return nil
	}

	median := g.Usual.quantile(0.5)
	isBad := value > g.limit(median)

	if isBad && !g.IsWatched && elapsed(e.Started, now) < startTime {
		return nil
	}

	g.Unlearned = append(g.Unlearned, level{Time: now, Value: value, IsBad: isBad})

	if !g.IsWatched {
		g.Run = gaugeRun{}
	}

	if !isBad && !g.IsWatched {
		return nil
	}

	o := &Observation{Subject: g.Subject, IsBad: isBad, Windows: g.Period.windows(), Tally: g.tally(value, median, isBad)}
	if o.Evidence[0] = -gaugeEvidence * o.Windows; !isBad {
		return o
	}

	g.Run.Requests += requests
	g.Run.Failures += failures

	o.Evidence[0] = gaugeEvidence * o.Windows
	o.For = g.minDuration(value, median)
	o.Statement = g.statement(value, median)

	if g.Subject.Kind == HighCPU || g.Subject.Kind == HighMemory {
		o.PageAfter = Never
	}

	return o
}

// tally counts a period as one request.
func (g *gauge) tally(value, median float64, isBad bool) Tally {
	t := Tally{Requests: 1, UsualRequests: 1}

	switch {
	case g.IsRatio:
		t.Harmed = value
		t.Expected = median
	case isBad:
		t.Harmed = 1
	}

	if g.Subject.Kind != Slow || median <= 0 {
		return t
	}

	t.Timed = 1
	t.LogFactor = math.Log(value / median)

	if g.Unit == "s" {
		t.Seconds = value
		t.UsualSeconds = median
	}

	return t
}

// minDuration returns the time for which a level must be high. The harm has begun about half a period before its first level.
func (g *gauge) minDuration(value, median float64) time.Duration {
	kind := g.Subject.Kind
	isStalled := kind == Slow && value >= outageFactor*median

	minRequests := float64(minGaugeRequests)
	if isStalled {
		minRequests = minOutageRequests
	}

	// The requests are unknown for the gauges of resources.
	switch {
	case g.Run.Requests < minRequests, kind == Failed && g.Run.Failures < minGaugeFailures:
		return Never
	case kind == Slow && g.sustainedLatency() <= g.limit(median): // the spikes of different instances are not one slowdown
		return Never
	case isStalled:
		return stallTime
	case g.IsRatio && value >= outageRatio, kind == HighMemory: // senders do not average memory
		return 0
	}

	return max(0, smoothingTime-g.Period.Interval/2)
}

func (g *gauge) statement(value, median float64) string {
	subject := nameOf(g.Subject.Service)
	if peer := g.Subject.Peer.ID; peer != "" {
		subject = fmt.Sprintf("the calls from %s to %s", subject, nameOf(peer))
	} else if g.IsOutgoing {
		subject = "the calls from " + subject
	}

	switch {
	case g.IsRatio:
		return fmt.Sprintf("The error ratio of %s rose from %.3g%% to %.3g%%.", subject, 100*median, 100*value)
	case g.Subject.Kind != Slow:
		return fmt.Sprintf("%s of %s rose from %.3g to %.3g.", g.Subject.Metric, subject, median, value)
	}

	statistic := "latency"

	switch {
	case g.Quantile >= 1:
		statistic = "maximum latency"
	case g.Quantile > 0:
		statistic = fmt.Sprintf("p%.4g latency", 100*g.Quantile)
	}

	return fmt.Sprintf("The %s of %s rose from %s to %s.", statistic, subject, g.formatLatency(median), g.formatLatency(value))
}

func (g *gauge) formatLatency(value float64) string {
	switch {
	case g.Unit != "s":
		return strconv.FormatFloat(value, 'g', 3, 64)
	case value < 1:
		return fmt.Sprintf("%.3g ms", 1000*value)
	}

	return fmt.Sprintf("%.3g s", value)
}

// distribution has the healthy levels of a gauge, in buckets that are 9% wide.
type distribution struct {
	Positive exphist.Histogram[float64]
	// Zeros and Count are discounted, and Added is not.
	Zeros, Count, Added float64
}

const (
	bucketsPerDoubling = 8
	// Levels are clamped to 2^-maxExponent and 2^maxExponent, which bounds the buckets.
	maxExponent = 48
)

func (l *distribution) add(value, count float64) {
	l.Count += count
	l.Added += count

	if value <= 0 {
		l.Zeros += count
		return
	}

	exponent := min(max(math.Log2(value), -maxExponent), maxExponent)
	l.Positive.AddBucket(int(math.Floor(bucketsPerDoubling*exponent)), count)
}

// quantile returns the geometric center of the bucket of a quantile.
func (l *distribution) quantile(q float64) float64 {
	rank := q*l.Count - l.Zeros
	if rank <= 0 || len(l.Positive.Buckets) == 0 {
		return 0
	}

	i := slices.IndexFunc(l.Positive.Buckets, func(count float64) bool {
		rank -= count
		return rank <= 0
	})
	if i < 0 {
		i = len(l.Positive.Buckets) - 1
	}

	return math.Exp2((float64(l.Positive.First+i) + 0.5) / bucketsPerDoubling)
}

// predictedFactor returns the ratio of a quantile of the next level to the median, if the positive levels are a sample of a
// log-normal distribution. It is the usual prediction interval from Student's t-distribution.
func (l *distribution) predictedFactor(q float64) float64 {
	var count, sum, squares float64

	for i, n := range l.Positive.Buckets {
		count += n
		sum += n * float64(i)
		squares += n * float64(i*i)
	}

	if count < 2 {
		return 1
	}

	variance := max(0, squares-sum*sum/count) / (count - 1)

	// These are the first two terms of the expansion of the t quantile (Abramowitz and Stegun, 26.7.5).
	z := math.Sqrt2 * math.Erfinv(2*q-1)
	deviations := z + (z*z*z+z)/(4*(count-1))

	return math.Exp2(deviations * math.Sqrt(variance*(1+1/count)) / bucketsPerDoubling)
}

func (l *distribution) scale(factor float64) {
	l.Zeros *= factor
	l.Count *= factor

	for i := range l.Positive.Buckets {
		l.Positive.Buckets[i] *= factor
	}
}
