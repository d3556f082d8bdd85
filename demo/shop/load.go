package shop

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
)

// Limits on concurrent requests and their duration.
const (
	maxInFlight    = 2000
	requestTimeout = 10 * time.Second
)

// scenario is a type of user request and its fraction of the traffic.
type scenario struct {
	pattern     string
	probability float64
	newID       func(*random) string
}

// scenarios returns the traffic mix. The probabilities sum to 1.
func scenarios() []scenario {
	return []scenario{
		{"GET /home", 0.15, newItem},
		{"GET /products/{id}", 0.25, newItem},
		{"GET /search", 0.15, newItem},
		{"POST /cart/{id}/items", 0.20, newOrder},
		{"POST /checkout/{id}", 0.25, newOrder},
	}
}

// newCustomer returns one of the customers, which send equal shares of the traffic.
func newCustomer(r *random) string {
	customers := []string{"acme", "globex", "hooli", faultyCustomer, "umbrella"}
	return customers[r.intN(len(customers))]
}

// loadGenerator is open-loop: the request rate does not depend on response times, which avoids
// coordinated omission.
type loadGenerator struct {
	rate   float64
	rand   *random
	client *http.Client
	log    *slog.Logger

	inFlight atomic.Int64
}

// run starts requests as a Poisson process until ctx is done, then waits for those in flight.
// abortCtx cancels them.
func (l *loadGenerator) run(ctx, abortCtx context.Context) {
	var users sync.WaitGroup
	defer users.Wait()

	full := false
	for next := time.Now(); ; {
		next = next.Add(l.rand.interarrival(l.rate))
		if behind := -time.Until(next); behind > time.Second {
			next = next.Add(behind) // skip requests missed during a stall
		}
		if ctxtime.Sleep(ctx, time.Until(next)) != nil {
			return
		}
		if l.inFlight.Load() >= maxInFlight {
			if !full {
				l.log.Warn("concurrency limit reached, skipping requests", "users", maxInFlight)
			}

			full = true
			continue
		}

		full = false
		l.inFlight.Add(1)
		users.Go(func() {
			defer l.inFlight.Add(-1)
			l.sendRequest(abortCtx)
		})
	}
}

// sendRequest sends one uninstrumented request. The storefront's telemetry records the outcome.
func (l *loadGenerator) sendRequest(ctx context.Context) {
	j := l.choose()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	_ = send(ctx, l.client, storefront, j.pattern, job{id: j.newID(l.rand), customer: newCustomer(l.rand)})
}

func (l *loadGenerator) choose() scenario {
	all := scenarios()
	remaining := float64(l.rand.intN(1<<20)) / (1 << 20)
	for _, j := range all {
		if remaining -= j.probability; remaining < 0 {
			return j
		}
	}
	return all[0]
}
