package ingestion

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/triflow/triflow/pkg/storage/wal"
)

// update is a prepared configuration change for one stream. Only prepare can fail.
type update struct {
	*stream
	version *pipelineVersion
	next    []*link  // all routes after the update, including unchanged ones
	created []string // checkpoints created by prepare
}

// Apply activates r for all records that no destination has started on. On error nothing changes.
func (s *Service) Apply(r *routes) (err error) {
	var updates []*update
	defer func() {
		for _, u := range updates {
			if err != nil {
				err = errors.Join(err, u.rollback())
			}
		}
	}()
	for _, st := range s.streams {
		u := &update{stream: st}
		updates = append(updates, u)
		if err := u.prepare(r); err != nil {
			return fmt.Errorf("%s: %w", st.signal, err)
		}
	}
	var obsolete []*link
	for _, u := range updates {
		obsolete = append(obsolete, u.obsoleteRoutes()...)
	}
	s.workers.stop(obsolete)
	for _, u := range updates {
		u.commit()
	}
	select {
	case <-s.routed:
	default:
		close(s.routed)
	}
	return nil
}

// prepare creates the pipelines, routes and checkpoints that r adds to the stream.
func (u *update) prepare(r *routes) (err error) {
	if u.version = u.history.newest(); u.version == nil || !u.version.config.samePipelines(r) {
		if u.version, err = r.compile(u.signal); err != nil {
			return err
		}
	}
	for _, dest := range r.destinationsFor(u.signal) {
		window := u.version.sets[dest.Name].Window(u.signal, dest.Name)
		rt := u.route(dest.Name)
		if rt == nil || rt.window != window || !reflect.DeepEqual(rt.config, dest) {
			if rt, err = u.newRoute(dest, window); err != nil {
				return fmt.Errorf("destination %s: %w", dest.Name, err)
			}
		}
		if u.next = append(u.next, rt); rt.checkpoint != nil {
			continue
		}
		if !u.hasCheckpoint(dest.Name) {
			u.created = append(u.created, dest.Name)
		}
		if rt.checkpoint, err = u.log.Mark(dest.Name); err != nil {
			return fmt.Errorf("destination %s: %w", dest.Name, err)
		}
	}
	return nil
}

func (r *routes) samePipelines(o *routes) bool {
	return string(r.pipelinesYAML) == string(o.pipelinesYAML) && slices.Equal(r.names, o.names)
}

func (s *stream) hasCheckpoint(name string) bool {
	return slices.ContainsFunc(s.log.Marks(), func(m wal.MarkStats) bool { return m.Name == name })
}

// minCheckpoint returns the position that all destinations have passed.
func (s *stream) minCheckpoint() uint64 {
	checkpoints := s.log.Marks()
	released := checkpoints[0].Released
	for _, m := range checkpoints {
		released = min(released, m.Released)
	}
	return released
}

// Routes returns the routes to external destinations. The caller must not modify the slice.
func (s *stream) Routes() []*link {
	if all := s.routes.Load(); all != nil {
		return *all
	}
	return nil
}

// route returns the route to the named destination, or nil.
func (s *stream) route(name string) *link {
	for _, rt := range s.Routes() {
		if rt.Name == name {
			return rt
		}
	}
	return nil
}

// obsoleteRoutes returns the routes that the update removes or replaces.
func (u *update) obsoleteRoutes() []*link {
	return slices.DeleteFunc(slices.Clone(u.stream.Routes()), func(rt *link) bool { return slices.Contains(u.next, rt) })
}

// commit activates the update. Obsolete routes must have stopped.
func (u *update) commit() {
	before := u.stream.Routes()
	u.removeCheckpoints()
	if u.version != u.history.newest() {
		u.history.add(u.version, u.minCheckpoint())
	}
	for _, rt := range u.next {
		if slices.Contains(before, rt) {
			continue
		}
		if slices.Contains(u.created, rt.Name) && u.version.from > 0 {
			u.logCheckpointError(rt.Name, rt.checkpoint.Release(u.version.from-1)) // skip records that predate the destination
		}
		rt.attach(u.route(rt.Name))
	}
	u.routes.Store(&u.next)
	u.tail.setReaders(1 + len(u.next))
}

// removeCheckpoints deletes the checkpoints of destinations that are no longer configured.
func (u *update) removeCheckpoints() {
	for _, m := range u.log.Marks()[1:] {
		if slices.ContainsFunc(u.next, func(rt *link) bool { return rt.Name == m.Name }) {
			continue
		}
		u.door.deps.Log.Info("destination removed", "destination", m.Name, "signal", u.signal.String(), "backlog_items", m.Weight)
		u.logCheckpointError(m.Name, u.log.Forget(m.Name))
	}
}

// logCheckpointError logs err, if any. The next start repeats the operation.
func (u *update) logCheckpointError(destination string, err error) {
	if err != nil {
		u.door.deps.Log.Warn("failed to update WAL checkpoint", "destination", destination, "signal", u.signal.String(), "error", err)
	}
}

// rollback releases the resources that prepare created.
func (u *update) rollback() error {
	var errs []error
	canceledCtx, cancel := context.WithCancel(context.Background())
	cancel()
	for _, rt := range u.next {
		if !slices.Contains(u.stream.Routes(), rt) {
			errs = append(errs, rt.exporter.Run(canceledCtx))
		}
	}
	for _, name := range u.created {
		errs = append(errs, u.log.Forget(name))
	}
	return errors.Join(errs...)
}
