// Package runtimecfg reloads configuration from files and from documents of the sampling service.
package runtimecfg

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/internal/textfile"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

const (
	pollInterval = 500 * time.Millisecond
	// pollsPerRetry is the number of polls after which rejected content is retried. A file it
	// refers to, such as a certificate, may have appeared.
	pollsPerRetry = 20
	// maxErrorBytes limits the error text in a setting's status.
	maxErrorBytes = 16 << 10
)

// Setting is a reloadable piece of configuration. Invalid content leaves the active version in
// place. Status may be called concurrently with Run.
type Setting struct {
	name   string // for example, ingestion.routes
	deps   Deps
	source source
	apply  func(text []byte) error // must change nothing on error

	active   []byte // nil until a version is applied
	version  string
	lastSeen []byte // content at the previous poll
	rejected []byte // content that last failed to apply
	applyErr error
	polls    int // since the last attempt to apply

	mu      sync.Mutex // guards the fields below
	state   *ingestionv1.RuntimeConfig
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
	text, err = textfile.ReadUnchecked(string(f))
	sum := sha256.Sum256(text)
	return text, hex.EncodeToString(sum[:6]), err
}

func (f file) commit() {}

// Deps holds the dependencies of a Setting.
type Deps struct {
	Log       *slog.Logger
	Now       func() time.Time
	Dir       string          // stores cached documents
	Documents DocumentWatcher // only required for documents
	// ConfirmCache prevents the use of a cached document until the sampling service has answered. The
	// document may have changed while the process was stopped.
	ConfirmCache bool
}

// Open applies the current content of location, which is a file path or document:NAME. An invalid
// file is an error. A missing or invalid document only shows in Status, because a valid version may
// still arrive.
func Open(name, location string, apply func([]byte) error, deps Deps) (_ *Setting, err error) {
	s := &Setting{name: name, source: file(location), apply: apply, deps: deps}
	documentName, isDocument := strings.CutPrefix(location, documentPrefix)
	if isDocument {
		if s.source, err = openDocument(documentName, name, deps); err != nil {
			return nil, err
		}
	}
	if err = s.poll(); err != nil && !isDocument {
		return nil, err
	}
	s.publish(err)
	return s, nil
}

// Run applies changes until ctx is canceled.
func (s *Setting) Run(ctx context.Context) error {
	var group errgroup.Group

	d, isDocument := s.source.(*document)
	if isDocument {
		group.Go(func() error { return d.run(ctx) })
	}

	for range ctxtime.Ticks(ctx, pollInterval) {
		err := s.poll()
		if err != nil && isDocument && s.active == nil {
			s.applyFallback(d)
		}

		s.publish(err)
	}
	return group.Wait()
}

// applyFallback activates the cached version if the current one is invalid or deleted. Without the
// restart, that version would still be active.
func (s *Setting) applyFallback(d *document) {
	if text, version, ok := d.fallback(); ok && s.apply(text) == nil {
		s.active = append([]byte{}, text...)
		s.version = version
	}
}

// poll applies the source's content if it has changed. A change must be seen on two consecutive
// polls, because a partially written file may be valid.
func (s *Setting) poll() error {
	text, version, err := s.source.read()
	if err != nil {
		return fmt.Errorf("read %s: %s: %w", s.name, s.source, err)
	}

	stable := s.active == nil || bytes.Equal(text, s.lastSeen)
	s.lastSeen = text
	s.polls++

	wasRejected := s.applyErr != nil && bytes.Equal(text, s.rejected)
	awaitsRetry := wasRejected && s.polls < pollsPerRetry
	switch {
	case s.active != nil && bytes.Equal(text, s.active):
		s.rejected = nil
		s.applyErr = nil
		s.version = version
	case stable && !awaitsRetry:
		s.applyErr = s.apply(text)
		s.rejected = text
		s.polls = 0
		if s.applyErr == nil {
			s.rejected = nil
			s.active = append([]byte{}, text...)
			s.version = version
			s.source.commit()
		}
	}

	if s.applyErr != nil {
		return fmt.Errorf("%s: %s: %w", s.name, s.source, s.applyErr)
	}
	return nil
}

// publish updates the status with the result of a poll.
func (s *Setting) publish(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now, prev := timestamppb.New(s.deps.Now()), s.state
	next := &ingestionv1.RuntimeConfig{Name: s.name, Source: s.source.String(), Version: s.version, ActivateTime: now}
	if s.active == nil || prev.GetVersion() == next.GetVersion() {
		next.ActivateTime = prev.GetActivateTime()
	} else if prev != nil {
		s.changes++
		s.deps.Log.Info("configuration reloaded", "setting", s.name, "source", next.GetSource(), "version", next.GetVersion())
	}
	if err != nil {
		next.Error, next.ErrorTime = strings.ToValidUTF8(fmt.Sprintf("%.*s", maxErrorBytes, err), ""), now
		if next.GetError() == prev.GetError() {
			next.ErrorTime = prev.GetErrorTime()
		} else {
			s.deps.Log.Warn("failed to reload configuration", "setting", s.name, "source", next.GetSource(), "version", next.GetVersion(), "error", next.GetError())
		}
	}

	s.state = next
}

// Status returns the current state and the number of changes applied since startup.
func (s *Setting) Status() (state *ingestionv1.RuntimeConfig, changes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return proto.CloneOf(s.state), s.changes
}
