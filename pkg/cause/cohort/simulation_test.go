package cohort_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/triflow/triflow/pkg/cause/cohort"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
)

const (
	// The baseline lasts from 0 to onset, and the fault from onset to end.
	onset, end evidence.Time = 300_000, 600_000
	// usualTime is the median time of a request in the owner.
	usualTime = 20 * time.Millisecond
)

// call is a simulated request to web, which calls the owner orders.
type call struct {
	*rand.Rand
	time       evidence.Time
	attributes []evidence.Attribute
	duration   time.Duration
	// failsIn is the service in which the request fails, or "".
	failsIn string
}

func (c *call) inFault() bool { return c.time > onset }

func (c *call) chance(p float64) bool { return c.Float64() < p }

func (c *call) set(key string, value any) {
	c.attributes = append(c.attributes, evidence.Attribute{Key: key, Value: fmt.Sprint(value)})
}

func (c *call) setResource(key string, value any) {
	c.attributes = append(c.attributes, evidence.Attribute{Key: key, Value: fmt.Sprint(value), Resource: true})
}

// harmIf fails or delays the call if it is in the fault and isHarmed is true.
func (c *call) harmIf(isHarmed bool, kind cohort.Kind) {
	switch {
	case !isHarmed || !c.inFault():
	case kind == cohort.Slow:
		c.duration += 10 * usualTime
	default:
		c.failsIn = "orders"
	}
}

// addIrrelevant adds 50 attributes that do not affect the outcome. They have from 2 to a million values.
// Half are skewed, and a fifth are often absent.
func (c *call) addIrrelevant() {
	cardinalities := []float64{2, 3, 5, 20, 500, 1e4, 1e6}
	for i := range 50 {
		position := c.Float64()
		if i%2 == 0 {
			position = math.Pow(position, 4)
		}

		if i%5 != 0 || c.chance(0.5) {
			c.set(fmt.Sprint("attribute", i), int(position*cardinalities[i%len(cardinalities)]))
		}
	}
}

// scenario describes the requests of a simulation.
type scenario struct {
	seed uint64
	kind cohort.Kind
	// requests is the number in the baseline, and also in the fault. The default is 400.
	requests int
	// successWeight is the inverse of the probability that an unharmed request is stored. The default is 1.
	successWeight float64
	fill          func(*call)
}

// diagnose simulates a scenario and explains its fault.
func (sc scenario) diagnose() result.Diagnosis {
	entry := cohort.Entry{Entity: "web", Operation: "GET /"}
	requests := cmp.Or(sc.requests, 400)
	h := cohort.Harm{
		Entry: entry, Kind: cmp.Or(sc.kind, cohort.Failed), Requests: float64(requests),
		Window: evidence.Window{Fault: evidence.Range{Start: onset, End: end}, Baseline: []evidence.Range{{End: onset}}},
	}

	s := &evidence.Snapshot{}
	random := rand.New(rand.NewPCG(sc.seed, 1))

	for i := range 2 * requests {
		c := call{Rand: random, time: 1 + end*evidence.Time(i)/evidence.Time(2*requests)}
		c.duration = time.Duration(float64(usualTime) * math.Exp(0.25*c.NormFloat64()))
		sc.fill(&c)

		if c.inFault() {
			h.AddedSeconds += c.duration.Seconds()
		} else {
			h.AddedSeconds -= c.duration.Seconds()
		}

		weight := cmp.Or(sc.successWeight, 1)
		if c.failsIn != "" || c.duration > 10*usualTime {
			weight = 1
		}

		if c.chance(1 / weight) {
			s.Traces = append(s.Traces, c.trace(weight))
		}
	}

	cause := result.Cause{Entity: "orders", Kind: knowledge.Kind("errors"), Mechanism: knowledge.Kind("errors"), Why: make([]result.Step, 3)}
	return cohort.Explain(s, h, []string{"orders"}, result.Diagnosis{Window: h.Window, Causes: []result.Cause{cause}})
}

func (c *call) trace(weight float64) evidence.Trace {
	return evidence.Trace{Start: c.time, Weight: weight, Spans: []evidence.Span{
		{Parent: -1, Entity: "web", Name: "GET /", Duration: c.duration, Failed: c.failsIn != ""},
		{Parent: 0, Entity: "orders", Name: "GET /orders", Critical: c.duration, Failed: c.failsIn == "orders", Attributes: c.attributes},
	}}
}

// cohortOf returns the cohort of d as key=value, or "".
func cohortOf(d result.Diagnosis) string {
	if c := d.Causes[0].Cohort; c != nil {
		return c.Key + "=" + c.Value
	}
	return ""
}
