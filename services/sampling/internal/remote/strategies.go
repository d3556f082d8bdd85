package remote

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/sampling/budget"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/strategy"
)

// SettingsDocument names the remote sampling configuration. Without it, SDKs sample every trace.
const SettingsDocument = "remote-sampling"

// ProbabilitiesDocument names the adaptive thresholds for SDKs, keyed by service and operation.
const ProbabilitiesDocument = "remote-sampling.shares"

var errNotReady = errors.New("this voter has not loaded the sampling configuration yet")

// Store provides read access to the replicated documents.
type Store interface {
	// Document returns the current version of a document, or nil.
	Document(name string) *samplingv1.Document
}

// Strategies derives sampling strategies from the replicated documents and caches their parsed
// form. It is safe for concurrent use.
type Strategies struct {
	documents Store
	now       func() time.Time

	mu                sync.Mutex // guards the fields below
	loaded            bool
	settingsEtag      string
	parsed            *strategy.Settings
	err               error
	probabilitiesEtag string
	probabilities     strategy.Probabilities
}

// NewStrategies returns Strategies backed by store.
func NewStrategies(store Store, now func() time.Time) *Strategies {
	return &Strategies{documents: store, now: now}
}

// Settings returns the parsed configuration. The pointer changes only when the document does.
func (s *Strategies) Settings() (*strategy.Settings, error) {
	d := s.documents.Document(SettingsDocument)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loaded && d.GetEtag() == s.settingsEtag {
		return s.parsed, s.err
	}

	s.loaded = true
	s.settingsEtag = d.GetEtag()
	s.parsed = strategy.DefaultSettings()
	s.err = nil
	if d.GetContent() != "" {
		if s.parsed, s.err = strategy.Parse([]byte(d.GetContent())); s.err != nil {
			s.err = fmt.Errorf("document %s, version %d: %w", SettingsDocument, d.GetVersion(), s.err)
		}
	}
	return s.parsed, s.err
}

// For returns the current sampling strategy of a service.
func (s *Strategies) For(service string) (*strategy.Response, error) {
	if s.documents.Document(document.Policies) == nil { // not caught up: the default could sample far too much
		return nil, errNotReady
	}

	settings, err := s.Settings()
	if err != nil {
		return nil, err
	}
	return settings.For(service, s.loadProbabilities(), s.now()), nil
}

func (s *Strategies) loadProbabilities() strategy.Probabilities {
	d := s.documents.Document(ProbabilitiesDocument)
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.GetEtag() != s.probabilitiesEtag {
		s.probabilitiesEtag, s.probabilities = d.GetEtag(), strategy.ToProbabilities(budget.DecodeThresholds(d.GetContent()))
	}
	return s.probabilities
}
