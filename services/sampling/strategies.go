package sampling

import (
	"fmt"
	"sync"
	"time"

	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/strategy"
)

// SettingsDocument names the remote sampling configuration. Without it, SDKs sample every trace.
const settingsName = "remote-sampling"

// Strategies derives sampling strategies from the replicated documents and caches their parsed
// form. It is safe for concurrent use.
type strategies struct {
	documents documents
	now       func() time.Time

	mu           sync.Mutex // guards the fields below
	read         bool
	settingsEtag string
	parsed       *strategy.Settings
	err          error
	sharesEtag   string
	shares       strategy.Probabilities
}

// Settings returns the parsed configuration. The pointer changes only when the document does.
func (s *strategies) settings() (*strategy.Settings, error) {
	d := s.documents.document(settingsName)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.read && d.GetEtag() == s.settingsEtag {
		return s.parsed, s.err
	}
	s.read, s.settingsEtag, s.parsed, s.err = true, d.GetEtag(), strategy.DefaultSettings(), nil
	if d.GetContent() != "" {
		if s.parsed, s.err = strategy.Parse([]byte(d.GetContent())); s.err != nil {
			s.err = fmt.Errorf("document %s, version %d: %w", settingsName, d.GetVersion(), s.err)
		}
	}
	return s.parsed, s.err
}

// For returns the current sampling strategy of a service.
func (s *strategies) answer(service string) (strategy.Response, error) {
	if s.documents.document(document.Policies) == nil { // not caught up: the default could sample far too much
		return strategy.Response{}, errNoPolicies
	}
	settings, err := s.settings()
	if err != nil {
		return strategy.Response{}, err
	}
	return settings.For(service, s.sharesNow(), s.now()), nil
}

func (s *strategies) sharesNow() strategy.Probabilities {
	d := s.documents.document(sharesName)
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.GetEtag() != s.sharesEtag {
		s.sharesEtag, s.shares = d.GetEtag(), strategy.ToProbabilities(decodeThresholds(d.GetContent()))
	}
	return s.shares
}
