package ingestion

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/triflow/triflow/pkg/storage/wal"
)

// change is what a signal is about to go by: all that can fail is made before anything changes.
type change struct {
	*stream
	edition *edition
	links   []*link  // all that there will be, those that stay included
	marks   []string // that were made for it
}

// reroute leads all signals by other routes, from the next request on that nobody has begun with. The error tells what cannot be made;
// nothing has changed then.
func (s *Service) reroute(r *routes) (err error) {
	var changes []*change
	defer func() {
		for _, c := range changes {
			if err != nil {
				err = errors.Join(err, c.discard())
			}
		}
	}()
	for _, st := range s.streams {
		c := &change{stream: st}
		changes = append(changes, c)
		if err := c.prepare(r); err != nil {
			return fmt.Errorf("%s: %w", st.signal, err)
		}
	}
	var gone []*link
	for _, c := range changes {
		gone = append(gone, c.leaving()...)
	}
	s.crew.dismiss(gone)
	for _, c := range changes {
		c.commit()
	}
	select {
	case <-s.routed:
	default:
		close(s.routed)
	}
	return nil
}

// prepare makes what r has and the stream has not.
func (c *change) prepare(r *routes) (err error) {
	if c.edition = c.plan.newest(); c.edition == nil || !c.edition.routes.alike(r) {
		if c.edition, err = r.edition(c.signal); err != nil {
			return err
		}
	}
	for _, to := range r.links(c.signal) {
		window := c.edition.sets[to.Name].Window(c.signal, to.Name)
		l := c.link(to.Name)
		if l == nil || l.window != window || !reflect.DeepEqual(l.to, to) {
			if l, err = c.newLink(to, window); err != nil {
				return fmt.Errorf("destination %s: %w", to.Name, err)
			}
		}
		if c.links = append(c.links, l); l.mark != nil {
			continue
		}
		if !c.marked(to.Name) {
			c.marks = append(c.marks, to.Name)
		}
		if l.mark, err = c.log.Mark(to.Name); err != nil {
			return fmt.Errorf("destination %s: %w", to.Name, err)
		}
	}
	return nil
}

// alike tells whether the pipelines of o are the same.
func (r *routes) alike(o *routes) bool {
	return string(r.text) == string(o.text) && slices.Equal(r.names, o.names)
}

// marked tells whether the log knows how far a destination has come.
func (s *stream) marked(name string) bool {
	return slices.ContainsFunc(s.log.Marks(), func(m wal.MarkStats) bool { return m.Name == name })
}

// past is the position that all destinations are past.
func (s *stream) past() uint64 {
	marks := s.log.Marks()
	past := marks[0].Released
	for _, m := range marks {
		past = min(past, m.Released)
	}
	return past
}

// links are the ways to destinations beside the owner of the signal. They are replaced, never changed.
func (s *stream) links() []*link {
	if all := s.others.Load(); all != nil {
		return *all
	}
	return nil
}

// link gives that to a destination; nil if there is none.
func (s *stream) link(name string) *link {
	for _, l := range s.links() {
		if l.name == name {
			return l
		}
	}
	return nil
}

// leaving are the links that end, or are replaced.
func (c *change) leaving() []*link {
	return slices.DeleteFunc(slices.Clone(c.stream.links()), func(l *link) bool { return slices.Contains(c.links, l) })
}

// commit puts the change in force. What leaves has ended its work.
func (c *change) commit() {
	before := c.stream.links()
	c.forget()
	if c.edition != c.plan.newest() {
		c.plan.change(c.edition, c.past())
	}
	for _, l := range c.links {
		if slices.Contains(before, l) {
			continue
		}
		if slices.Contains(c.marks, l.name) && c.edition.from > 0 {
			c.tell(l.name, l.mark.Release(c.edition.from-1)) // what came before goes by pipelines that do not know it
		}
		l.begin(c.link(l.name))
	}
	c.others.Store(&c.links)
	c.tail.share(1 + len(c.links))
}

// forget lets go of how far destinations had come that are configured no more.
func (c *change) forget() {
	for _, m := range c.log.Marks()[1:] {
		if slices.ContainsFunc(c.links, func(l *link) bool { return l.name == m.Name }) {
			continue
		}
		c.door.deps.Log.Info("destination forgotten", "destination", m.Name, "signal", c.signal.String(), "behind_items", m.Weight)
		c.tell(m.Name, c.log.Forget(m.Name))
	}
}

// tell logs what a disk did not do; the next start does it again.
func (c *change) tell(destination string, err error) {
	if err != nil {
		c.door.deps.Log.Warn("log not released", "destination", destination, "signal", c.signal.String(), "error", err)
	}
}

// discard frees what was made for a change that does not come.
func (c *change) discard() error {
	var errs []error
	ended, end := context.WithCancel(context.Background())
	end()
	for _, l := range c.links {
		if !slices.Contains(c.stream.links(), l) {
			errs = append(errs, l.exporter.Run(ended))
		}
	}
	for _, name := range c.marks {
		errs = append(errs, c.log.Forget(name))
	}
	return errors.Join(errs...)
}
