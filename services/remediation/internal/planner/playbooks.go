package planner

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/remediation/playbook"
)

const reloadInterval = 2 * time.Second

// PlaybookSource reloads playbooks. It is safe for concurrent use.
type PlaybookSource struct {
	path    string
	extra   []playbook.File
	log     *slog.Logger
	current atomic.Pointer[version]
}

type version struct {
	files []playbook.File // the source of set
	set   *playbook.Set
	err   error // set if later files were rejected
}

// OpenPlaybooks loads the file or directory at path, which may be empty, followed by extra and the defaults.
func OpenPlaybooks(path string, extra []playbook.File, log *slog.Logger) (*PlaybookSource, error) {
	s := &PlaybookSource{path: path, extra: extra, log: log}
	v, err := s.load(version{})
	if err != nil {
		return nil, fmt.Errorf("remediation.playbooks: %w", err)
	}
	s.current.Store(&v)
	return s, nil
}

// Set returns the active playbooks.
func (s *PlaybookSource) Set() *playbook.Set { return s.current.Load().set }

// Err returns the reason why the current files are not active, or nil.
func (s *PlaybookSource) Err() error { return s.current.Load().err }

// Run reloads changed files until ctx is done.
func (s *PlaybookSource) Run(ctx context.Context) {
	for range ctxtime.Ticks(ctx, reloadInterval) {
		s.reload()
	}
}

func (s *PlaybookSource) reload() {
	old := *s.current.Load()
	next, err := s.load(old)
	switch {
	case err != nil:
		next = old
		if old.err == nil || old.err.Error() != err.Error() {
			s.log.Error("failed to reload playbooks; the previous version remains active", "error", err)
		}
	case next.set != old.set:
		s.log.Info("playbooks reloaded", "playbooks", len(next.set.Playbooks()))
	}

	next.err = err
	s.current.Store(&next)
}

func (s *PlaybookSource) load(old version) (version, error) {
	files, err := playbook.Read(s.path)
	if err != nil {
		return old, err
	}
	if old.set != nil && playbook.Equal(files, old.files) {
		return old, nil
	}

	set, err := playbook.Parse(files, s.extra...)
	return version{files: files, set: set}, err
}
