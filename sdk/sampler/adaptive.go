package sampler

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/triflow/triflow/sdk/pressure"
)

const (
	decreaseFactor = 0.9
	increaseFactor = 1.1
)

// Adaptive is a consistent sampler that multiplies its ratio by 0.9 per interval under backpressure
// and by 1.1 while recovering. Each sampled span carries its threshold, so adjusted counts remain
// unbiased. Use it with ParentBased. It is safe for concurrent use.
type Adaptive struct {
	target, floor float64
	monitor       *pressure.Monitor
	ratio         float64 // accessed only by step, which is serialized
	current       atomic.Pointer[sdktrace.Sampler]
}

// NewAdaptive returns a sampler whose ratio starts at target and stays between floor and target. It
// reads source, such as Processor.Pressure, at most once per interval. source must not block and
// must be safe for concurrent use. The error lists all invalid arguments.
func NewAdaptive(target, floor float64, interval time.Duration, source func() pressure.Reading) (*Adaptive, error) {
	var errs []error
	if !(floor >= minRatio && floor <= target && target <= 1) { // also rejects NaN
		errs = append(errs, fmt.Errorf("ratios must satisfy 2^-56 <= floor <= target <= 1, got floor %v and target %v", floor, target))
	}
	if interval <= 0 {
		errs = append(errs, fmt.Errorf("interval must be positive, got %s", interval))
	}
	if source == nil {
		errs = append(errs, errors.New("source must not be nil"))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}

	a := &Adaptive{target: target, floor: floor, ratio: target, monitor: pressure.NewMonitor(source, interval, time.Now)}
	a.set(target)
	return a, nil
}

func (a *Adaptive) set(ratio float64) {
	a.ratio = ratio
	s := Consistent(ratio)
	a.current.Store(&s)
}

// ShouldSample implements sdktrace.Sampler using the current ratio.
func (a *Adaptive) ShouldSample(p sdktrace.SamplingParameters) sdktrace.SamplingResult {
	a.monitor.Step(a.step)
	return (*a.current.Load()).ShouldSample(p)
}

func (a *Adaptive) step(v pressure.Action) {
	switch v {
	case pressure.Reduce:
		a.set(max(a.floor, a.ratio*decreaseFactor))
	case pressure.Recover:
		a.set(min(a.target, a.ratio*increaseFactor))
	}
}

// Description implements sdktrace.Sampler.
func (a *Adaptive) Description() string { return fmt.Sprintf("Adaptive{%v}", a.target) }
