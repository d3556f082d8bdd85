package testbed

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// maxInFlight bounds the concurrent requests. The rate drops when it is reached.
	maxInFlight    = 32
	requestTimeout = time.Minute
)

// Count is a number of requests or calls, and how many of them failed.
type Count struct{ Total, Errors int }

// Counts is the traffic that a load caused, derived from the responses and not from telemetry.
type Counts struct {
	// Servers holds the requests of each service and store, with the errors that it returned.
	Servers map[string]Count
	// Edges holds the calls, with the errors that the caller observed.
	Edges map[Edge]Count
	// Paths holds the number of storefront requests by URL path.
	Paths map[string]int
	// Unexpected is the number of requests without the expected status, which only a fault causes.
	// The other fields exclude them.
	Unexpected int
}

// Load sends a fixed mix of requests to the storefront, one per interval, and waits for the
// responses. It stops sending early if ctx is canceled.
func (tb *Testbed) Load(ctx context.Context, requests int, interval time.Duration) Counts {
	mix := requestMix()
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(mix), func(i, j int) { mix[i], mix[j] = mix[j], mix[i] })

	client := &http.Client{Timeout: requestTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: maxInFlight}}
	defer client.CloseIdleConnections()

	ticker := time.NewTicker(interval)
	defer ticker.Stop()

	var mu sync.Mutex // guards counts
	counts := Counts{Servers: make(map[string]Count), Edges: make(map[Edge]Count), Paths: make(map[string]int)}
	var inFlight errgroup.Group
	inFlight.SetLimit(maxInFlight)

	for i := 0; i < requests && ctx.Err() == nil; i++ {
		inFlight.Go(func() error {
			s := &mix[i%len(mix)]
			status := s.send(context.WithoutCancel(ctx), client, tb.Services[Storefront].URL)
			mu.Lock()
			defer mu.Unlock()
			counts.add(s, status)
			return nil
		})
		<-ticker.C
	}

	_ = inFlight.Wait() // failures are counted instead
	return counts
}

// send returns the status of the response, or 0 if there is none.
func (s *scenario) send(ctx context.Context, client *http.Client, baseURL string) int {
	req, err := http.NewRequestWithContext(ctx, s.method, baseURL+s.path, strings.NewReader(s.body))
	if err != nil {
		return 0
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return 0
	}
	return resp.StatusCode
}

func (c *Counts) add(s *scenario, status int) {
	if status != s.status {
		c.Unexpected++
		return
	}
	c.Paths[s.path]++
	for _, call := range s.calls {
		key := Edge{call.client, call.server}
		server, edge := c.Servers[call.server], c.Edges[key]
		server.Total++
		edge.Total++
		if call.result == fails {
			server.Errors++
		}
		if call.result != succeeds {
			edge.Errors++
		}

		c.Servers[call.server], c.Edges[key] = server, edge
	}
}
