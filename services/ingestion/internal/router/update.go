package router

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// update is a prepared configuration change for one stream. Only prepare can fail.
type update struct {
	*Stream
	version *pipelineVersion
	next    []*Route // all routes after the update, including unchanged ones
	created []string // checkpoints created by prepare
}

// apply activates cfg for all records that no destination has started on. On error nothing changes.
func (r *Router) apply(cfg *config) (err error) {
	if err := r.checkRemovals(cfg); err != nil {
		return err
	}

	var updates []*update
	defer func() {
		for _, u := range updates {
			if err != nil {
				err = errors.Join(err, u.rollback())
			}
		}
	}()

	for _, st := range r.streams {
		u := &update{Stream: st}
		updates = append(updates, u)
		if err := u.prepare(cfg); err != nil {
			return fmt.Errorf("%s: %w", st.Signal, err)
		}
	}
	var obsolete []*Route
	for _, u := range updates {
		obsolete = append(obsolete, u.obsoleteRoutes()...)
	}
	stopRoutes(obsolete)

	for _, u := range updates {
		u.commit()
	}

	select {
	case <-r.loaded:
	default:
		close(r.loaded)
	}
	return nil
}

// prepare creates the pipelines, routes and checkpoints that cfg adds to the stream.
func (u *update) prepare(cfg *config) (err error) {
	lost := u.history.lost
	if lost != nil && lost.masks && !cfg.masks(u.Signal) {
		return fmt.Errorf("the WAL has unmasked data whose pipelines can no longer be loaded; add a mask stage, or delete %s to forward it unmasked", u.history.file)
	}
	if u.version = u.history.newest(); u.version == nil || lost != nil || !u.version.config.samePipelines(cfg) {
		if u.version, err = cfg.compile(u.Signal); err != nil {
			return err
		}
	}

	for _, dest := range cfg.destinationsFor(u.Signal) {
		window := u.version.sets[dest.Name].Window(u.Signal, dest.Name)
		rt := u.route(dest.Name)
		if rt == nil || rt.window != window || !reflect.DeepEqual(rt.config, dest) {
			if rt, err = u.newRoute(dest, window); err != nil {
				return fmt.Errorf("destination %s: %w", dest.Name, err)
			}
		}

		u.next = append(u.next, rt)
		if rt.checkpoint != nil {
			continue
		}
		if !u.hasCheckpoint(dest.Name) {
			u.created = append(u.created, dest.Name)
		}
		if rt.checkpoint, err = u.wal.Checkpoint(dest.Name); err != nil {
			return fmt.Errorf("destination %s: %w", dest.Name, err)
		}
	}
	return nil
}

func (cfg *config) samePipelines(o *config) bool {
	return string(cfg.pipelinesYAML) == string(o.pipelinesYAML) && slices.Equal(cfg.names, o.names)
}

func (s *Stream) hasCheckpoint(name string) bool {
	for _, checkpoint := range s.wal.Checkpoints() {
		if checkpoint.Name == name {
			return true
		}
	}
	return false
}

// minCheckpoint returns the position that all destinations have passed.
func (s *Stream) minCheckpoint() uint64 {
	checkpoints := s.wal.Checkpoints()
	released := checkpoints[0].Released
	for _, m := range checkpoints {
		released = min(released, m.Released)
	}
	return released
}

// Routes returns the routes to external destinations. The caller must not modify the slice.
func (s *Stream) Routes() []*Route {
	if all := s.routes.Load(); all != nil {
		return *all
	}
	return nil
}

// route returns the route to the named destination, or nil.
func (s *Stream) route(name string) *Route {
	for _, rt := range s.Routes() {
		if rt.Name == name {
			return rt
		}
	}
	return nil
}

// obsoleteRoutes returns the routes that the update removes or replaces.
func (u *update) obsoleteRoutes() []*Route {
	var obsolete []*Route
	for _, rt := range u.Stream.Routes() {
		if !slices.Contains(u.next, rt) {
			obsolete = append(obsolete, rt)
		}
	}
	return obsolete
}

// commit activates the update. Obsolete routes must have stopped.
func (u *update) commit() {
	before := u.Stream.Routes()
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
	u.queue.SetReaders(1 + len(u.next))
}

// removeCheckpoints deletes the checkpoints of destinations that are no longer configured.
func (u *update) removeCheckpoints() {
	for _, m := range u.wal.Checkpoints()[1:] {
		if u.hasDestination(m.Name) {
			continue
		}
		u.opts.Log.Info("destination removed", "destination", m.Name, "signal", u.Signal.String(), "backlog_items", m.Weight)
		u.logCheckpointError(m.Name, u.wal.DeleteCheckpoint(m.Name))
	}
}

// hasDestination reports whether the updated configuration has a route to the named destination.
func (u *update) hasDestination(name string) bool {
	for _, rt := range u.next {
		if rt.Name == name {
			return true
		}
	}
	return false
}

// logCheckpointError logs err, if any. The next start repeats the operation.
func (u *update) logCheckpointError(destination string, err error) {
	if err != nil {
		u.opts.Log.Warn("failed to update WAL checkpoint", "destination", destination, "signal", u.Signal.String(), "error", err)
	}
}

// rollback releases the resources that prepare created.
func (u *update) rollback() error {
	var errs []error
	canceledCtx, cancel := context.WithCancel(context.Background())
	cancel()

	for _, rt := range u.next {
		if !slices.Contains(u.Stream.Routes(), rt) {
			errs = append(errs, rt.exporter.Run(canceledCtx))
		}
	}

	for _, name := range u.created {
		errs = append(errs, u.wal.DeleteCheckpoint(name))
	}
	return errors.Join(errs...)
}
