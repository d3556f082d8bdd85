package incident

import (
	"slices"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/stats/bayesnet"
)

// The Bayesian network of health has the state of an entity as the parent of three indicators. These are the prior of the states
// healthy, degraded and failing, and the probability of each indicator in these states. They are chosen, not fitted, so that
// an outage means failing, harmed requests mean degraded, and a notice alone means neither.
var (
	healthPrior      = []float64{0.9, 0.07, 0.03}
	outageGivenState = []float64{0.001, 0.01, 0.95}
	harmGivenState   = []float64{0.01, 0.85, 0.99}
	noticeGivenState = []float64{0.03, 0.5, 0.5}
)

// outageShare is the share of failed requests from which an outage is certain.
const outageShare = 0.25

// Health has the probabilities of the states of an entity. They add up to 1.
type Health struct{ Healthy, Degraded, Failing float64 }

// HealthOf infers the state of an entity from its firing alerts of all signals. alerts may be empty.
func HealthOf(alerts []*alert.Alert) (Health, error) {
	var outage, harm, notice float64

	for _, a := range alerts {
		if !a.Pages() && a.Class != detect.Entry {
			notice = 1
			continue
		}

		harm = 1
		outage = max(outage, outageOf(a))
	}

	var network bayesnet.Network

	state, err := network.Add(nil, [][]float64{healthPrior})
	if err != nil {
		return Health{}, err
	}

	observed := bayesnet.Evidence{}

	for _, indicator := range []struct {
		givenState []float64
		strength   float64
	}{{outageGivenState, outage}, {harmGivenState, harm}, {noticeGivenState, notice}} {
		var (
			table    [][]float64
			marginal float64
		)

		for n, p := range indicator.givenState {
			table = append(table, []float64{1 - p, p})
			marginal += healthPrior[n] * p
		}

		v, err := network.Add([]bayesnet.Variable{state}, table)
		if err != nil {
			return Health{}, err
		}

		// A strength is the probability of the indicator, so its likelihood ratio excludes the prior (Jeffrey's rule).
		observed[v] = []float64{(1 - indicator.strength) / (1 - marginal), indicator.strength / marginal}
	}

	marginals, _, err := network.Marginals(observed)
	if err != nil {
		return Health{}, err
	}

	p := marginals[state]

	return Health{Healthy: p[0], Degraded: p[1], Failing: p[2]}, nil
}

// workingKinds has the kinds of harm under which an entity still does its work.
var workingKinds = []detect.Kind{detect.Slow, detect.Degraded, detect.Missing, detect.NewErrorLog, detect.SilentReplica, detect.MoreCalls}

// outageOf returns the probability that an alert shows an outage.
func outageOf(a *alert.Alert) float64 {
	switch {
	case slices.Contains(workingKinds, a.Kind):
		return 0
	case a.Class == detect.Entry && a.Total.Requests > 0:
		return min(1, max(a.Total.Share(), a.Recent.Share())/outageShare)
	}

	return 1
}
