package ingestion

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

const (
	// PollInterval is how often Reload should be called.
	settingsEvery = 500 * time.Millisecond
	// pollsPerRetry is the number of polls after which rejected content is retried. A file it
	// refers to, such as a certificate, may have appeared.
	pollsPerRetry = 20
	// maxErrorBytes limits the error text in a setting's status.
	maxErrorBytes = 16 << 10
)

// Setting is a reloadable piece of configuration. Invalid content leaves the active version in
// place. Calls to Reload must not overlap; the other methods are safe for concurrent use.
type setting struct {
	name   string // for example, ingestion.routes
	source source
	apply  func(text []byte) error // must change nothing on error

	active   []byte // nil until a version is applied
	version  string
	lastSeen []byte // content at the previous poll
	rejected []byte // content that last failed to apply
	applyErr error
	polls    int // since the last attempt to apply

	mu      sync.Mutex // guards the fields below
	state   *ingestionv1.LiveSetting
	changes uint64
}

// source provides the current content of a setting and its version.
type source interface {
	fmt.Stringer
	read() (text []byte, version string, err error)
	// commit is called when the version returned by the last read becomes active.
	commit()
}

// file is a source that rereads a small file on every poll. Unlike comparing modification times,
// this detects ConfigMap symlink swaps and changes within one timestamp tick.
type file string

func (f file) String() string { return string(f) }

func (f file) read() (text []byte, version string, err error) {
	text, err = os.ReadFile(string(f))
	sum := sha256.Sum256(text)
	return text, hex.EncodeToString(sum[:6]), err
}

func (f file) commit() {}

// openSetting puts the text in force that there is, and follows it. A place is a file or a document; without one there is no such
// setting. Only a document may still be unknown, or faulty.
func (s *Service) openSetting(name, place string, apply func([]byte) error) (err error) {
	if place == "" {
		return nil
	}
	set := &setting{name: name, source: file(place), apply: apply}
	if title, ok := strings.CutPrefix(place, documentPrefix); ok {
		if set.source, err = openDocument(title, name, s.deps); err != nil {
			return err
		}
	}
	_, isFile := set.source.(file)
	if err = set.poll(); err != nil && isFile { // of a document there may be a better version
		return err
	}
	set.publish(s.deps, err)
	s.settings = append(s.settings, set)
	return nil
}

// poll applies the source's content if it has changed. A change must be seen on two consecutive
// polls, because a partially written file may be valid.
func (s *setting) poll() error {
	text, version, err := s.source.read()
	if err != nil {
		return fmt.Errorf("read %s: %s: %w", s.name, s.source, err)
	}
	stable := s.active == nil || bytes.Equal(text, s.lastSeen)
	s.lastSeen = text
	s.polls++
	switch {
	case s.active != nil && bytes.Equal(text, s.active):
		s.rejected, s.applyErr, s.version = nil, nil, version
	case stable && (s.applyErr == nil || !bytes.Equal(text, s.rejected) || s.polls >= pollsPerRetry):
		s.rejected, s.applyErr, s.polls = text, s.apply(text), 0
		if s.applyErr == nil {
			s.rejected, s.active, s.version = nil, append([]byte{}, text...), version
			s.source.commit()
		}
	}
	if s.applyErr != nil {
		return fmt.Errorf("%s: %s: %w", s.name, s.source, s.applyErr)
	}
	return nil
}

// publish updates the status with the result of a poll.
func (s *setting) publish(deps Deps, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, prev := timestamppb.New(deps.Now()), s.state
	next := &ingestionv1.LiveSetting{Name: s.name, Source: s.source.String(), Version: s.version, InForceTime: now}
	if s.active == nil || prev.GetVersion() == next.GetVersion() {
		next.InForceTime = prev.GetInForceTime()
	} else if prev != nil {
		s.changes++
		deps.Log.Info("configuration reloaded", "setting", s.name, "source", next.GetSource(), "version", next.GetVersion())
	}
	if err != nil {
		next.Fault, next.FaultTime = strings.ToValidUTF8(fmt.Sprintf("%.*s", maxErrorBytes, err), ""), now
		if next.GetFault() == prev.GetFault() {
			next.FaultTime = prev.GetFaultTime()
		} else {
			deps.Log.Warn("failed to reload configuration", "setting", s.name, "source", next.GetSource(), "version", next.GetVersion(), "error", next.GetFault())
		}
	}
	s.state = next
}

// Status returns the current state and the number of changes applied since startup.
func (s *setting) Status() (state *ingestionv1.LiveSetting, changes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return proto.CloneOf(s.state), s.changes
}

// follow keeps the links at work, and what is in force as the settings say, until ctx ends.
func (s *Service) follow(ctx context.Context) error {
	defer s.workers.stopAll()
	tick := time.NewTicker(settingsEvery)
	defer tick.Stop()
	for {
		for _, set := range s.settings {
			set.publish(s.deps, set.poll())
		}
		for _, st := range s.streams {
			s.workers.start(ctx, st.Routes())
		}
		select {
		case <-tick.C:
		case err := <-s.workers.failed:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}
