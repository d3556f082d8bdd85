package recovery

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// The times of a test, in seconds.
const onset, action, end = 300, 480, 600

// absent is the value of a missing point.
const absent = -1

func at(second int) evidence.Time { return evidence.Time(1_800_000_000+second) * 1000 }

type curve func(second int) float64

func levels(before, during, after float64) curve {
	return curve(func(int) float64 { return before }).with(during, onset, action).with(after, action, end)
}

// with returns c with the value v in (from, to].
func (c curve) with(v float64, from, to int) curve {
	return func(second int) float64 {
		if second > from && second <= to {
			return v
		}
		return c(second)
	}
}

// fill adds points to a series of the service "pay". count is 0 for a gauge.
func fill(s evidence.Series, step int, count float64, c curve) evidence.Series {
	s.Entity = "pay"
	for t := step; t <= end; t += step {
		if v := c(t); v != absent {
			if s.Times, s.Values = append(s.Times, at(t)), append(s.Values, v); count > 0 {
				s.Counts = append(s.Counts, count)
			}
		}
	}
	return s
}

func spans(signal evidence.Signal, c curve) evidence.Series {
	return fill(evidence.Series{Source: evidence.Spans, Signal: signal}, 5, 20, c)
}

func input(kind fact.Symptom, all ...evidence.Series) Input {
	return Input{
		Snapshot: &evidence.Snapshot{
			Range: evidence.Range{Start: at(0), End: at(end)}, Complete: at(end), Series: all,
		},
		Window:   evidence.Window{Fault: evidence.Range{Start: at(onset), End: at(action)}, Baseline: []evidence.Range{{Start: at(0), End: at(onset)}}},
		Subjects: []Subject{{Kind: fact.CPU, Entity: "pay"}, {Kind: kind, Entity: "pay"}},
		Cause:    "pay", Since: at(action), StableFor: 30 * time.Second,
	}
}

func slow(c curve, more ...evidence.Series) Input {
	return input(fact.Latency, append(more, spans(evidence.Latency, c))...)
}

func failing(c curve, more ...evidence.Series) Input {
	return input(fact.Errors, append(more, spans(evidence.Errors, c))...)
}

// podMetric returns a metric of one pod with the default export interval.
func podMetric(name, pod string, c curve) evidence.Series {
	return fill(evidence.Series{Source: evidence.Metrics, Name: name, Instance: pod, Attributes: map[string]string{"pod": pod}}, 60, 0, c)
}

func replaced(kind fact.Symptom, name string, after float64, more ...evidence.Series) Input {
	unit := 1.0
	if kind == fact.Memory {
		unit = 1 << 20
	}
	return input(kind, append(more, podMetric(name, "old", levels(100*unit, 900*unit, absent)), podMetric(name, "new", levels(absent, absent, after*unit)))...)
}

func silent(own, others curve) Input {
	other := spans(evidence.Items, others)
	other.Entity = "web"
	return input(fact.Silence, spans(evidence.Items, own), other)
}

func TestWorsened(t *testing.T) {
	for want, cases := range map[bool]map[string]Input{
		true: {
			"more errors":             failing(levels(0, 0.27, 1)),
			"no successes remain":     failing(levels(0, 0.7, 1)),
			"slower":                  slow(levels(0.02, 0.3, 2)),
			"errors, still slow":      slow(levels(0.02, 0.3, 0.3), spans(evidence.Errors, levels(0, 0, 0.9))),
			"errors, fast again":      slow(levels(0.02, 0.3, 0.02), spans(evidence.Errors, levels(0, 0, 0.9))),
			"errors in the last 15 s": failing(levels(0, 0.27, 0.27).with(1, end-15, end)),
		},
		false: {
			"unchanged":           failing(levels(0, 0.27, 0.3)),
			"outage continues":    failing(levels(0, 1, 1)),
			"as an earlier burst": failing(levels(0, 0.1, 0.8).with(0.8, onset+60, onset+80)),
			"brief pause":         failing(levels(0, 0.27, 0.27).with(1, end-10, end)),
			"slow without errors": failing(levels(0, 0.9, 0), spans(evidence.Latency, levels(0.02, 0.02, 3))),
		},
	} {
		for name, in := range cases {
			require.Equal(t, want, Check(in).Worsened(), name)
		}
	}

	warmUp := slow(levels(0.02, 0.3, 0.3).with(2, end-45, end))
	warmUp.Since = at(end - 45)
	require.False(t, Check(warmUp).Worsened())
}

func TestCheck(t *testing.T) {
	fixed, unfixed, steady := levels(0.02, 0.6, 0.02), levels(0.02, 0.6, 0.6), levels(4, 4, 4)
	early, idle, untreated := slow(fixed), slow(unfixed), slow(unfixed)
	early.Since, idle.Idle, untreated.Since = at(end-20), time.Minute, 0
	shared := failing(levels(0, 0.5, 0), spans(evidence.Latency, levels(0.02, 0.02, 3)))
	shared.Shared = []string{"pay"}
	operation := fill(evidence.Series{Source: evidence.Spans, Signal: evidence.Errors, Operation: "refund"}, 5, 4, levels(0, 1, absent))
	bursts := func(second int) float64 {
		if second > onset && second%15 == 5 {
			return 0.6
		}
		return 0.02
	}
	for want, cases := range map[State]map[string]Input{
		Recovered: {
			"latency":             slow(fixed),
			"another fault":       shared,
			"one spike":           slow(fixed.with(2, end-15, end-10)),
			"after warm-up":       slow(fixed.with(0.2, action, action+60)),
			"residual CPU":        slow(fixed, podMetric("process.cpu.utilization", "a", levels(0.2, 0.97, 0.6))),
			"usual errors":        failing(levels(0.15, 0.8, 0.17)),
			"one stray error":     failing(levels(0, 0.5, 0).with(0.05, end-5, end)),
			"metric of a new pod": replaced(fact.Latency, "request_latency_ms", 110),
			"memory":              replaced(fact.Memory, "process.memory.usage", 80),
			"silence":             silent(levels(4, absent, 4), steady),
		},
		NotRecovered: {
			"latency":             slow(unfixed),
			"before any action":   untreated,
			"partial improvement": slow(levels(0.02, 0.6, 0.15)),
			"relapse":             slow(fixed.with(0.6, end-15, end)),
			"intermittent":        slow(bursts),
			"fast failures":       slow(fixed, spans(evidence.Errors, levels(0, 0, 0.5))),
			"slow successes":      failing(levels(0, 0.5, 0), spans(evidence.Latency, levels(0.02, 0.02, 3))),
			"fewer errors":        failing(levels(0, 0.8, 0.2)),
			"metric of a new pod": replaced(fact.Latency, "request_latency_ms", 800),
			"silence":             silent(levels(4, absent, absent), steady),
			"crashed again":       silent(levels(4, absent, 4).with(absent, end-40, end), steady),
		},
		Unstable: {
			"too soon":         early,
			"ended recently":   slow(fixed.with(0.6, action, end-25)),
			"pause at the end": slow(fixed.with(2, end-10, end)),
			"small residual":   slow(levels(0.02, 0.6, 0.06)),
		},
		NoData: {
			"no series":                 input(fact.Latency),
			"traffic stopped":           slow(levels(0.02, 0.6, absent)),
			"traffic stopped later":     slow(fixed.with(absent, action+60, end)),
			"only health checks remain": slow(fixed, spans(evidence.Requests, levels(100, 100, 4))),
			"operation stopped":         failing(levels(0, 0.2, 0), operation),
			"rare errors":               failing(levels(0, 0.008, 0)),
			"telemetry stopped":         idle,
			"idle process":              replaced(fact.Memory, "process.memory.usage", 80, spans(evidence.Requests, levels(4, 4, absent))),
			"all services silent":       silent(levels(4, absent, absent), levels(4, 4, absent)),
		},
	} {
		for name, in := range cases {
			if got := Check(in); got.State != want {
				t.Errorf("%s: got %+v, want state %v", name, got, want)
			}
		}
	}
}

func TestNoiseDoesNotReverseTheResult(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	noisy := func(c curve) curve {
		return func(second int) float64 { return c(second) * math.Exp(0.4*random.NormFloat64()) }
	}
	recovered := 0

	for range 100 {
		require.NotEqual(t, Recovered, Check(slow(noisy(levels(0.1, 0.5, 0.5)))).State)
		state := Check(slow(noisy(levels(0.1, 0.5, 0.1)))).State
		require.NotEqual(t, NotRecovered, state)
		if state == Recovered {
			recovered++
		}
	}
	require.GreaterOrEqual(t, recovered, 95)
}

// withCaller adds the latency of the service "web" to an incident.
func withCaller(in Input, c curve) Input {
	s := spans(evidence.Latency, c)
	s.Entity = "web"

	in.Snapshot.Series = append(in.Snapshot.Series, s)
	in.Subjects = append(in.Subjects, Subject{Kind: fact.Latency, Entity: "web"})
	return in
}

// checkEffect checks an action that took effect within 30 s. The incident had symptoms until lastSymptom.
func checkEffect(in Input, lastSymptom int) Result {
	in.Effect = evidence.Range{Start: at(action), End: at(action + 30)}
	in.Window.Fault.End = at(lastSymptom)
	return Check(in)
}

func TestUnrelatedFall(t *testing.T) {
	errors, latency, steady := levels(0, 0.2, 0), levels(0.02, 0.6, 0.02), levels(4, 4, 4)
	draining := func(second int) float64 {
		if second <= action {
			return latency(second)
		}
		return max(0.02, 0.6-0.007*float64(second-action))
	}
	paused := errors.with(0, onset+30, onset+60).with(0, action-20, action)
	slowToo := withCaller(failing(errors), latency.with(0.6, action, action+75))

	for name, tt := range map[string]struct {
		in          Input
		lastSymptom int
		want        evidence.Time
	}{
		"errors end at once":         {in: failing(errors), lastSymptom: action},
		"errors end within 30 s":     {in: failing(errors.with(0.2, action, action+30)), lastSymptom: action + 30},
		"errors fall, and end later": {in: failing(errors.with(0.05, action, action+75)), lastSymptom: action + 75},
		"warm-up":                    {in: slow(latency.with(0.2, action, action+60)), lastSymptom: action + 60},
		"later spike":                {in: slow(latency.with(2, action+40, action+45)), lastSymptom: action + 45},
		"backlog drains":             {in: slow(draining), lastSymptom: action + 80},
		"action during a pause":      {in: failing(paused), lastSymptom: action - 20},
		"errors end, latency later":  {in: slowToo, lastSymptom: action + 75},
		"another symptom remained":   {in: failing(errors.with(0, action-25, action)), lastSymptom: action},
		"silence ends at once":       {in: silent(levels(4, absent, 4), steady), lastSymptom: action},

		"errors continue": {in: failing(errors.with(0.2, action, action+75)), lastSymptom: action + 75, want: at(action + 75)},
		"errors return":   {in: failing(errors.with(0.2, action+25, action+75)), lastSymptom: action + 75, want: at(action + 75)},
		"errors continue, and a later burst": {
			in: failing(errors.with(0.2, action, action+50).with(0.15, action+80, action+85)), lastSymptom: action + 85, want: at(action + 50),
		},
		"latency continues": {in: slow(latency.with(0.6, action, action+40)), lastSymptom: action + 40, want: at(action + 40)},
		"errors had ended":  {in: failing(errors.with(0, action-25, action)), lastSymptom: action - 25, want: at(action - 25)},
		"silence continues": {in: silent(levels(4, absent, 4).with(absent, action, action+70), steady), lastSymptom: action + 70, want: at(action + 75)},
		"silence had ended": {in: silent(levels(4, absent, 4).with(4, action-30, action), steady), lastSymptom: action - 30, want: at(action - 25)},
	} {
		t.Run(name, func(t *testing.T) {
			got := checkEffect(tt.in, tt.lastSymptom)
			require.Equal(t, Recovered, got.State)
			require.Equal(t, tt.want, got.UnrelatedFall)
		})
	}

	improved := checkEffect(failing(errors.with(0.2, action, action+75), spans(evidence.Latency, levels(0.02, 0.02, 3))), action+75)
	require.True(t, improved.Improved())
	require.Equal(t, at(action+75), improved.UnrelatedFall)
}

// Each of the 20 requests in a window fails at random, and latency varies by 40%.
func TestNoiseDoesNotChangeTheCredit(t *testing.T) {
	const trials = 200

	random := rand.New(rand.NewPCG(3, 4))
	noisyErrors := func(c curve) Input {
		return failing(func(second int) (ratio float64) {
			for range 20 {
				if random.Float64() < c(second) {
					ratio += 0.05
				}
			}
			return ratio
		})
	}
	noisyLatency := func(c curve) Input {
		return slow(func(second int) float64 { return c(second) * math.Exp(0.4*random.NormFloat64()) })
	}

	for name, tt := range map[string]struct {
		noisy         func(curve) Input
		usual, faulty float64
	}{
		"errors":  {noisy: noisyErrors, usual: 0.002, faulty: 0.1},
		"latency": {noisy: noisyLatency, usual: 0.1, faulty: 0.5},
	} {
		fixed := levels(tt.usual, tt.faulty, tt.usual)
		wronglyWithheld, wronglyCredited := 0, 0

		for range trials {
			if checkEffect(tt.noisy(fixed), action).UnrelatedFall != 0 {
				wronglyWithheld++
			}

			late := checkEffect(tt.noisy(fixed.with(tt.faulty, action, action+75)), action+75)
			if late.State == Recovered && late.UnrelatedFall == 0 {
				wronglyCredited++
			}
		}

		t.Logf("%s: %d wrongly withheld and %d wrongly credited in %d trials", name, wronglyWithheld, wronglyCredited, trials)
		require.LessOrEqual(t, wronglyWithheld, trials/50, name)
		require.LessOrEqual(t, wronglyCredited, trials/20, name)
	}
}

func TestImproved(t *testing.T) {
	untreated, prompt := failing(levels(0, 0.9, 0.15)), failing(levels(0, 0.9, 0.2).with(0.2, onset+20, action))
	untreated.Since, prompt.Since = 0, at(onset+20)
	faster := levels(0.014, 0.2, 0.04)

	require.InDelta(t, 0.9, Check(prompt).Signals[0].During, 1e-9)

	for name, tt := range map[string]struct {
		in   Input
		want bool
	}{
		"fewer errors":           {failing(levels(0, 0.9, 0.15)), true},
		"action after 20s":       {prompt, true},
		"slightly fewer errors":  {failing(levels(0, 0.9, 0.6)), false},
		"fewer errors but slow":  {failing(levels(0, 0.9, 0.15), spans(evidence.Latency, levels(0.02, 0.02, 3))), true},
		"same errors and slow":   {failing(levels(0, 0.9, 0.9), spans(evidence.Latency, levels(0.02, 0.02, 3))), false},
		"fast failures":          {slow(levels(0.02, 0.6, 0.02), spans(evidence.Errors, levels(0, 0, 0.5))), false},
		"before any action":      {untreated, false},
		"recovered, not partial": {failing(levels(0, 0.9, 0)), false},

		"much faster":                   {slow(faster), true},
		"faster, with a spike":          {slow(faster.with(3, end-10, end-5)), true},
		"faster, but slow at the check": {slow(faster.with(0.2, end-20, end)), true},
		"faster than a growing fault":   {slow(levels(0.014, 0.05, 0.09).with(0.4, action-60, action)), true},
		"slightly faster":               {slow(levels(0.014, 0.2, 0.15)), false},
		"faster before the action":      {slow(levels(0.014, 0.6, 0.1).with(0.1, action-60, action)), false},
		"minor signal unchanged":        {withCaller(slow(faster), levels(0.014, 0.05, 0.05)), true},
		"minor signal worse":            {withCaller(slow(faster), levels(0.014, 0.03, 0.08)), true},
		"major signal unchanged":        {withCaller(slow(faster), levels(0.014, 0.9, 0.9)), false},
	} {
		require.Equal(t, tt.want, Check(tt.in).Improved(), name)
	}
}
