package shop

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/security/origin"
)

// serve starts the service and control servers in group. The returned function shuts them down,
// waiting for in-flight requests to finish or be canceled by abortCtx.
func (s *Shop) serve(abortCtx context.Context, group *errgroup.Group) (shutdown func()) {
	var servers []*http.Server
	start := func(name string, l net.Listener, h http.Handler) {
		srv := &http.Server{Handler: h, ReadHeaderTimeout: 5 * time.Second, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug)}
		servers = append(servers, srv)
		group.Go(func() error {
			if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("serve %s: %w", name, err)
			}
			return nil
		})
	}

	for _, d := range s.deployments {
		if d.consumes == nil {
			start(d.name, s.net.listeners[d.name], d.handler(abortCtx))
		}
	}
	start("control", s.control, origin.NewGuard(s.cfg.AllowedHosts, s.log).Handler(s.controlHandler()))
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(abortCtx), drainTimeout+time.Second)
		defer cancel()
		var stopping sync.WaitGroup
		for _, srv := range servers {
			stopping.Go(func() {
				// Shutdown waits five seconds for a connection that was never used, unless the
				// client closes it.
				s.net.CloseIdleConnections()
				if srv.Shutdown(ctx) != nil {
					_ = srv.Close() // abortCtx canceled all jobs, so only unused connections remain
				}
			})
		}
		stopping.Wait()
	}
}

// consume starts all queue consumers. The returned function closes and drains the queues in order,
// so no consumer publishes to a closed queue.
func (s *Shop) consume(abortCtx context.Context) (drain func()) {
	consumers := map[string]*sync.WaitGroup{}
	for _, name := range queues() {
		consumers[name] = &sync.WaitGroup{}
	}

	for _, d := range s.deployments {
		if d.consumes != nil {
			consumers[d.consumes.queue].Go(func() { d.consume(abortCtx) })
		}
	}
	return func() {
		for _, name := range queues() {
			close(s.queues[name].messages)
			consumers[name].Wait()
		}
	}
}

// release flushes telemetry and frees the resources acquired by New.
func (s *Shop) release() {
	var flushing sync.WaitGroup
	if s.cancelExports != nil {
		// Cancel the exports directly: a shutdown deadline would leak the SDK's retrying
		// goroutines.
		defer time.AfterFunc(flushTimeout, s.cancelExports).Stop()
		defer s.cancelExports()
	}

	for _, d := range s.deployments {
		flushing.Go(func() {
			if err := d.close(); err != nil {
				s.log.Warn("failed to flush telemetry on shutdown", "service.name", d.name, "error", err)
			}
		})
	}
	flushing.Wait()
	if s.conn != nil {
		_ = s.conn.Close() // all exports have finished
	}
	if s.net != nil {
		s.net.close()
	}
	if s.control != nil {
		_ = s.control.Close() // already closed if its server was started
	}
}
