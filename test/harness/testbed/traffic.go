package testbed

import (
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/test/harness/program"
)

// maxTrafficInFlight is high enough that slow responses do not reduce the request rate.
const maxTrafficInFlight = 1024

// Traffic sends random requests from the mix of Load as a Poisson process until ctx is canceled.
// rate returns the current number of requests per second, which must be positive.
func (tb *Testbed) Traffic(ctx context.Context, rate func() float64) {
	client := &http.Client{Timeout: requestTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: maxInFlight}}
	defer client.CloseIdleConnections()
	var inFlight errgroup.Group
	inFlight.SetLimit(maxTrafficInFlight)

	mix := requestMix()
	for program.Sleep(ctx, time.Duration(rand.ExpFloat64()/rate()*float64(time.Second))) == nil {
		inFlight.Go(func() error {
			mix[rand.IntN(len(mix))].send(ctx, client, tb.Services[Storefront].URL)
			return nil
		})
	}

	_ = inFlight.Wait() // requests return no error
}

// requestMix returns each scenario once per percent of the traffic.
func requestMix() (mix []scenario) {
	for _, s := range scenarios() {
		mix = append(mix, slices.Repeat([]scenario{s}, s.percent)...)
	}
	return mix
}
