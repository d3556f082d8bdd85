package shop

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/triflow/triflow/demo/shop/internal/operation"
	"github.com/triflow/triflow/internal/ctxtime"
)

// The background load of the saturation fault needs 4 * 40 / 150 = 107% of one replica. If there is
// only one, a request queues behind three jobs.
const (
	hogsPerWorker = 4
	hogDuration   = 40 * time.Millisecond
	hogInterval   = 150 * time.Millisecond
)

// injectConfiguredFault enables cfg.Fault after cfg.FaultAfter.
func (s *Shop) injectConfiguredFault(ctx context.Context) {
	if s.cfg.Fault == "" || ctxtime.Sleep(ctx, s.cfg.FaultAfter) != nil {
		return
	}
	if err := s.enable(Kind(s.cfg.Fault), s.target); err != nil {
		s.log.Error("failed to enable fault", "fault", s.cfg.Fault, "error", err)
	}
}

// enable starts a fault or moves it to target.
func (s *Shop) enable(kind Kind, target string) error {
	s.log.Info("enabling fault", "fault", kind, "target", target)
	if kind != BadDeploy {
		s.faults.set(kind, target, time.Now())
		return nil
	}

	_, err := s.services.Do(target, deployNewVersion)
	return errors.Join(err, s.rollBackExcept(target))
}

// disable ends a fault.
func (s *Shop) disable(kind Kind) error {
	s.log.Info("disabling fault", "fault", kind)
	if kind == BadDeploy {
		return s.rollBackExcept("")
	}
	s.faults.clear(kind)
	return nil
}

func (s *Shop) rollBackExcept(service string) error {
	for name := range s.deployments {
		if name == service {
			continue
		}
		if _, err := s.services.Do(name, operation.Rollback); err != nil && !errors.Is(err, operation.ErrRefused) {
			return err
		}
	}
	return nil
}

// deployNewVersion replaces the initial version of a service by a minor version that has not been
// deployed before.
func deployNewVersion(st operation.State) (operation.State, error) {
	if st.PreviousVersion != "" {
		return st, nil
	}

	parts := strings.Split(st.Version, ".")
	minor, err := strconv.Atoi(parts[1])
	if err != nil {
		return st, fmt.Errorf("parse version %q: %w", st.Version, err)
	}

	st.PreviousVersion, st.Version = st.Version, fmt.Sprintf("%s.%d.0", parts[0], minor+st.Generation+1)
	return st, nil
}

// update changes the replicas of a service, and records which faults started or ended as a result.
func (s *Shop) update(service string, from, to operation.State) error {
	d := s.deployments[service]
	if err := d.update(from, to); err != nil {
		return err
	}
	s.log.Info("service updated", "service.name", service, "service.version", to.Version, "replicas", to.Replicas, "restarts", to.Restarts)
	if to.Replaces(from) && s.faults.affects(FailingService, service) {
		s.faults.clear(FailingService)
	}
	if d.hasBug(to.Version) {
		s.faults.set(BadDeploy, service, time.Now())
	} else if s.faults.affects(BadDeploy, service) {
		s.faults.clear(BadDeploy)
	}
	return nil
}

// hasBug reports whether a version is faulty, as are all except the initial one.
func (sp spec) hasBug(version string) bool { return version != sp.version }

// saturate overloads the target of the saturation fault while the fault is active.
func (s *Shop) saturate(ctx context.Context) {
	for ctx.Err() == nil {
		o, active, changed := s.faults.get(Saturation)
		loadCtx, stop := context.WithCancel(ctx)
		var busy sync.WaitGroup
		if active {
			busy.Go(func() { s.deployments[o.target].overload(loadCtx) })
		}
		// A change to any fault restarts the loop, briefly interrupting the load.
		select {
		case <-changed:
		case <-ctx.Done():
		}
		stop()
		busy.Wait()
	}
}

// overload runs evenly spaced background jobs until ctx is done. The replicas share this load.
func (d *deployment) overload(ctx context.Context) {
	var hogs sync.WaitGroup
	defer hogs.Wait()

	count := hogsPerWorker * d.workers
	for i := range count {
		hogs.Go(func() {
			next := time.Now().Add(hogInterval * time.Duration(i) / time.Duration(count))
			for ctx.Err() == nil {
				d.dispatch(func(r *replica) { _ = r.pool.hold(ctx, hogDuration) }) // fails only if ctx is done

				next = next.Add(max(hogInterval, time.Since(next).Truncate(hogInterval)))
				_ = ctxtime.Sleep(ctx, time.Until(next))
			}
		})
	}
}
