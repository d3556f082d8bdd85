package detect

import (
	"math"
	"slices"
)

// Forecasting models. Each predicts its level plus, for seasonal models, a profile.
const (
	steady = iota // slow EWMA
	local         // fast EWMA
	linear        // Holt's linear trend
	cyclic
	daily
	weekly
	modelCount
)

const (
	// warmUpPoints is the number of initial points for which the median and MAD are the forecast.
	warmUpPoints = 16
	// meanToSigma and madToSigma convert absolute deviations to a normal standard deviation.
	meanToSigma, madToSigma = 1.2533, 1.4826
)

// penalties multiply the errors of the models, to favor those that do not follow a drift.
var penalties = [modelCount]float64{steady: 1, local: 1.6, linear: 1.25, cyclic: 3, daily: 1.0}

type model struct {
	level  float64
	former float32 // level before the last rebase
	scale  float32 // robust standard deviation of the errors
	bias   float32 // mean of the last few errors, including anomalous ones
	points float32 // learned; saturates
}

// forecaster runs all models and predicts with the most accurate one.
type forecaster struct {
	points   float64 // learned
	models   [modelCount]model
	best     int32
	rebased  float32                // points since the last rebase; 0 if there is none to undo
	slope    float64                // of the linear model, per second
	scale    float64                // robust standard deviation of the forecast errors
	first    *[warmUpPoints]float64 // sorted; nil after the warm-up
	cycle    cycle
	profiles *[modelCount - cyclic]profile // nil until needed
}

// forecast is the prediction for one point.
type forecast struct {
	expected float64
	widening float64 // uncertainty at this time relative to the average
	atypical bool    // the weekly model predicts that this day differs from the others
	phases   [modelCount - cyclic]float64
	byModel  [modelCount]float64 // NaN if unavailable
}

// predict advances the trend by gap and sets p to the forecast for time t, both in seconds.
func (f *forecaster) predict(p *forecast, t, gap, floor float64) {
	f.models[linear].level = clip(f.models[linear].level+f.slope*gap, maxMagnitude)
	for i := range cyclic {
		p.byModel[i] = f.models[i].level
	}

	p.widening = 1
	if f.profiles == nil {
		p.byModel[cyclic] = math.NaN()
		p.byModel[daily] = math.NaN()
		p.byModel[weekly] = math.NaN()
		p.expected = p.byModel[f.best]
		return
	}

	p.phases = [...]float64{f.cycle.phase(t), phaseOf(t, day), phaseOf(t, week)}
	var spreads [modelCount]float64
	for i := cyclic; i < modelCount; i++ {
		p.byModel[i], spreads[i] = f.profiles[i-cyclic].at(p.phases[i-cyclic])
		p.byModel[i] += f.models[i].level
	}

	bestScale := float64(f.models[f.best].scale)
	if spreads[f.best] > 0 {
		p.widening = 0.4 + 0.6*meanToSigma*spreads[f.best]/max(bestScale, floor)
	}
	if p.expected = p.byModel[f.best]; math.IsNaN(p.expected) {
		p.expected = p.byModel[local]
		p.widening = max(1, ratio(float64(f.models[local].scale), f.scale))
	}
	// A short recurring event hardly affects the choice of model, but is still expected.
	for i := cyclic; i < weekly; i++ {
		if d := math.Abs(p.byModel[i] - p.expected); d > 0 && float64(f.models[i].scale) <= 1.5*max(bestScale, floor) {
			p.widening = max(p.widening, 0.4*(d+spreads[i])/max(f.scale, floor))
		}
	}
	f.blendWeekly(p)
	p.widening = min(p.widening, maxMagnitude)
}

// explain replaces a forecast that is far from y with a seasonal one that is close to it. Otherwise
// a recurring change would be excluded as anomalous, and its model would never be selected.
func (f *forecaster) explain(p *forecast, y float64) {
	e := math.Abs(y - p.expected)
	if f.profiles == nil || e <= 3*f.scale {
		return
	}

	for _, c := range [...]float64{p.byModel[f.best], p.byModel[cyclic], p.byModel[daily]} {
		if math.Abs(y-c) < 0.25*e {
			p.expected = c
			return
		}
	}
}

// blendWeekly moves the forecast towards the weekly model to the extent that this has recently been
// more accurate. Their disagreement counts as uncertainty.
func (f *forecaster) blendWeekly(p *forecast) {
	best, w := &f.models[f.best], &f.models[weekly]
	difference := p.byModel[weekly] - p.expected
	if math.IsNaN(difference) || float64(w.scale) > 1.2*float64(best.scale) {
		return
	}

	a := square(float64(best.bias)) + square(float64(best.scale))/4
	b := square(float64(w.bias)) + square(float64(w.scale))/4
	p.atypical = a > 4*b
	p.expected += difference * ratio(a, a+b)
	p.widening = math.Sqrt(square(p.widening) + square(0.25*ratio(difference, f.scale)))
}

// observe updates the state that includes anomalous points, so that recurring ones become seasonal.
// step is the usual interval; age and anomalous are the ages of the series and of its open anomaly.
// All are in seconds.
func (f *forecaster) observe(p *forecast, t, y, step, age, anomalous float64) {
	for i := range f.models {
		m := &f.models[i]
		if e := y - p.byModel[i]; !math.IsNaN(e) {
			m.bias += (float32(e) - m.bias) / 4
		}

		// Weekends and holidays would distort an established daily profile.
		recentlyRebased := f.rebased > 0 && float64(f.rebased)*step < 2*day
		isUnusualDay := p.atypical || recentlyRebased
		if i == daily && age > 3*day && isUnusualDay {
			continue
		}

		if i == cyclic && anomalous > f.cycle.period/2 {
			continue
		}

		if i >= cyclic && f.profiles != nil {
			f.profiles[i-cyclic].add(p.phases[i-cyclic], y-m.level, p.byModel[i]-m.level, float64(m.scale))
		}
	}

	if f.cycle.period > 0 && anomalous > 0.9*f.cycle.period && f.best != cyclic {
		f.cycle = cycle{} // a new profile has no bound on its updates, so it contains the anomaly
		f.profiles[0], f.models[cyclic] = profile{}, model{}
	}

	if anomalous <= burstPoints*step && f.cycle.add(t, y, step, 0.5/(f.points+8)) {
		bins := int(clamp(math.Round(f.cycle.period/step), 2, cycleBins))
		f.allocate(cyclic, bins, bins)
	}

	f.growProfiles(step, age)
}

// growProfiles allocates the daily and weekly profiles late, to keep short-lived series small.
func (f *forecaster) growProfiles(step, age float64) {
	if age >= hour && (f.profiles == nil || len(f.profiles[daily-cyclic].means) == 0) {
		bins := dailyBins
		if step > 1.5*day/dailyBins {
			bins /= 2
		}
		f.allocate(daily, bins, bins)
	}
	if age >= day/4 && len(f.profiles[weekly-cyclic].means) == 0 {
		f.allocate(weekly, weeklyBins, 0)
	}
}

func (f *forecaster) allocate(i int32, bins, spreads int) {
	if f.profiles == nil {
		f.profiles = new([modelCount - cyclic]profile)
	}

	f.profiles[i-cyclic], f.models[i] = newProfile(bins, spreads), model{}
	if f.best == i {
		f.best, f.scale = steady, float64(f.models[steady].scale)
	}
}

// learn updates the models with a normal point. Errors are clipped (Huber 1964) relative to the
// scale, which is taken to be at least floor.
func (f *forecaster) learn(p *forecast, y, step, floor float64) {
	if f.points++; f.points <= warmUpPoints {
		if f.first == nil {
			f.first = new([warmUpPoints]float64)
		}

		f.first[int(f.points)-1] = y
		f.warmUp(floor)
		return
	}

	f.first = nil
	slow := min(8+f.points/2, max(48, 12*hour/step))
	if f.rebased > 0 {
		slow = min(slow, 8+float64(f.rebased)/16)
		if f.rebased++; float64(f.rebased)*step > 3*day {
			f.rebased = 0
		}
	}

	long := min(8+f.points/2, max(200, 3*day/step))
	for i := range f.models {
		m, e := &f.models[i], y-p.byModel[i]
		if math.IsNaN(e) {
			continue
		}
		if m.points++; m.points > 8 {
			e = clip(e, 4*max(float64(m.scale), f.scale, floor))
		}

		m.scale += (float32(meanToSigma*math.Abs(e)) - m.scale) / min(m.points, float32(long))
		switch i {
		case local:
			m.level += e / min(slow/3, 24)
		case linear: // the gains of a least-squares line through n points
			n := min(f.points, 6*slow)
			m.level += 4 * e / n
			f.slope += 6 * e / (n * n * step)
		case weekly:
			m.level += e / (2 * slow)
		default:
			if !p.atypical {
				m.level += e / slow
			}
		}
	}

	e := min(math.Abs(y-p.expected), 4*max(f.scale, floor))
	f.scale += (meanToSigma*e - f.scale) / long
}

// warmUp initializes the models from the median and the MAD, which tolerate outliers at startup.
func (f *forecaster) warmUp(floor float64) {
	values := f.first[:int(f.points)]
	slices.Sort(values)
	median, mad := medianAndMAD(values)
	// The MAD alone is 0 if most values are equal.
	sum, limit := 0.0, 4*max(madToSigma*mad, floor)
	for _, v := range values {
		sum += min(math.Abs(v-median), limit)
	}

	f.scale = max(madToSigma*mad, meanToSigma*sum/f.points)
	for i := range cyclic {
		f.models[i] = model{level: median, scale: float32(f.scale), points: float32(f.points)}
	}
}

// choose selects the model with the lowest penalized error. It reports whether the errors became so
// much smaller that statistics of the earlier ones no longer apply.
func (f *forecaster) choose(step, floor float64) bool {
	required := [weekly]float64{cyclic: max(16, 6*f.cycle.period/step), daily: 0.5 * day / step}
	before := f.best
	lowest := 0.95 * penalties[before] * max(float64(f.models[before].scale), floor)
	for i, m := range f.models[:weekly] {
		if cost := penalties[i] * max(float64(m.scale), floor); cost < lowest && float64(m.points) >= required[i] {
			f.best, lowest = int32(i), cost
		}
	}
	if f.best == before {
		return false
	}

	f.scale = float64(f.models[f.best].scale)
	return f.scale < 0.6*float64(f.models[before].scale)
}

// rebase moves every model to the level of the last few points.
func (f *forecaster) rebase() {
	for i := range f.models {
		m := &f.models[i]
		if f.rebased == 0 {
			m.former = float32(m.level)
		}

		m.level, m.bias = m.level+float64(m.bias), 0
	}

	f.points, f.rebased = max(f.points, warmUpPoints), 1
}

// revert undoes a recent rebase if that explains forecast error e, and reports whether it did.
func (f *forecaster) revert(e float64) bool {
	best := &f.models[f.best]
	if f.rebased == 0 || math.Abs(e+best.level-float64(best.former)) > 0.6*math.Abs(e) {
		return false
	}

	for i := range f.models {
		f.models[i].level, f.models[i].bias = float64(f.models[i].former), 0
	}

	f.rebased = 0
	return true
}

// distance returns the standardized error of y for the best model that does not follow a drift.
func (f *forecaster) distance(p *forecast, y, floor float64) float64 {
	if f.best == local || f.best == linear {
		return math.Abs(y-p.byModel[steady]) / max(float64(f.models[steady].scale), floor)
	}
	return math.Abs(y-p.expected) / max(f.scale*p.widening, floor)
}
