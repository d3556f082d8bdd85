package router

import (
	"context"
	"maps"
	"slices"
)

// routeWorkers runs one goroutine per route. It is not safe for concurrent use.
type routeWorkers struct {
	running map[*Route]*worker
	failed  chan error // receives the first route error
}

type worker struct {
	stop context.CancelFunc
	done chan struct{} // closed when the goroutine exits
}

func newRouteWorkers() *routeWorkers {
	return &routeWorkers{running: map[*Route]*worker{}, failed: make(chan error, 1)}
}

// start runs each route that is not running yet, until ctx is canceled or the route is stopped.
func (ws *routeWorkers) start(ctx context.Context, routes []*Route) {
	for _, rt := range routes {
		if ws.running[rt] != nil {
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		w := &worker{stop: stop, done: make(chan struct{})}
		ws.running[rt] = w
		go func() {
			defer close(w.done)
			if err := rt.run(ctx); err != nil {
				select {
				case ws.failed <- err:
				default: // one error is enough to stop the service
				}
			}
		}()
	}
}

// stop cancels the routes and waits for them to drain.
func (ws *routeWorkers) stop(routes []*Route) {
	for _, rt := range routes {
		if w := ws.running[rt]; w != nil {
			w.stop()
		}
	}
	for _, rt := range routes {
		if w := ws.running[rt]; w != nil {
			<-w.done
			delete(ws.running, rt)
		}
	}
}

func (ws *routeWorkers) stopAll() { ws.stop(slices.Collect(maps.Keys(ws.running))) }
