package sampling

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/budget"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/strategy"
)

const (
	// ProbabilitiesDocument names the adaptive thresholds for SDKs, keyed by service and operation.
	sharesName = "remote-sampling.shares"

	turnEvery = time.Second
)

// Store provides access to the replicated documents.
type documents interface {
	// IsLeader reports whether this voter may write documents.
	leads() bool
	// Policies returns the active policy set, or nil. The caller must not modify it.
	policies() *samplingv1.PolicySet
	// Document returns the current version of a document, or nil.
	document(name string) *samplingv1.Document
	// PutDocument writes a new version if etag matches. An empty etag creates the document.
	put(name, etag, content string) (*samplingv1.Document, error)
}

// Controller turns traffic reports into budget thresholds, SDK probabilities and trial counts. It
// is active only on the leader and restarts from the stored documents after an election. It is safe
// for concurrent use.
type traffic struct {
	documents  documents
	strategies *strategies
	now        func() time.Time
	log        *slog.Logger

	mu     sync.Mutex // guards the fields below
	leader bool       // the fields below are initialized for this leadership
	known  map[string]string
	budget *budget.Controller
	sdk    *strategy.Adaptive
	trial  trial
	shared []string
}

// NewController returns a Controller and registers its metrics.
func newTraffic(d documents, s *strategies, deps Deps) (*traffic, error) {
	t := &traffic{documents: d, strategies: s, now: deps.Now, log: deps.Log}
	_, err := deps.Meter.Int64ObservableGauge("triflow.sampling.budget.overflow", metric.WithUnit("{policy}"),
		metric.WithDescription("Policies whose keys exceed the limit and share an overflow threshold. Always 0 on followers."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			t.mu.Lock()
			defer t.mu.Unlock()
			o.Observe(int64(len(t.shared)))
			return nil
		}))
	return t, err
}

// Run updates the documents periodically until ctx ends.
func (t *traffic) run(ctx context.Context) {
	tick := time.NewTicker(turnEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			t.turn()
		}
	}
}

// step computes and commits the updates that are due.
func (t *traffic) turn() {
	t.mu.Lock()
	if !t.ready() {
		t.mu.Unlock()
		return
	}
	now := t.now()
	next := map[string]string{
		document.Thresholds: encodeThresholds(t.budget.Step(budgets(t.documents.policies()), now)),
		sharesName:          encodeThresholds(t.sdk.Step(now)),
		trialCounts:         t.trial.due(now),
	}
	etags := map[string]string{document.Thresholds: t.known[document.Thresholds], sharesName: t.known[sharesName], trialCounts: t.documents.document(trialCounts).GetEtag()}
	if shared := t.budget.Overflowed(); !slices.Equal(shared, t.shared) {
		t.log.Warn("policy key limit exceeded; additional keys share a threshold", "policies", shared, "limit", budget.MaxKeys)
		t.shared = shared
	}
	t.mu.Unlock()
	for name, content := range next { // the next refresh reads these writes back
		if content == "" {
			continue
		}
		if _, err := t.documents.put(name, etags[name], content); err != nil {
			t.log.Warn("failed to write document", "document", name, "error", err)
		}
	}
}

// refresh loads changed documents and reports whether this voter is the leader. t.mu must be held.
func (t *traffic) ready() bool {
	if !t.documents.leads() {
		t.leader, t.budget, t.sdk, t.trial, t.shared = false, nil, nil, trial{}, nil
		return false
	}
	now := t.now()
	if !t.leader {
		t.leader, t.known = true, map[string]string{}
		t.budget = budget.NewController(t.thresholds(document.Thresholds), now)
		t.sdk = strategy.NewAdaptive(t.thresholds(sharesName), now)
	}
	if t.documents.document(document.Thresholds).GetEtag() != t.known[document.Thresholds] {
		t.budget.SetActive(t.thresholds(document.Thresholds), now)
	}
	if t.documents.document(sharesName).GetEtag() != t.known[sharesName] {
		t.sdk.SetActive(t.thresholds(sharesName), now)
	}
	if s, err := t.strategies.settings(); err == nil { // otherwise keep the last valid settings
		t.sdk.SetSettings(s, now)
	}
	t.trial.follow(t.documents)
	return true
}

// loadThresholds decodes a document and records its etag.
func (t *traffic) thresholds(name string) budget.Thresholds {
	d := t.documents.document(name)
	t.known[name] = d.GetEtag()
	return decodeThresholds(d.GetContent())
}

// Report records a node's traffic and returns the fraction of each budget that the node may use
// until its next report. Followers ignore the report.
func (t *traffic) add(in *samplingv1.ReportTrafficRequest) (part float64, leads bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ready() {
		return 0, false
	}
	now := t.now()
	r := budget.Report{Node: in.GetNode(), Incarnation: in.GetStartNanos(), Sequence: in.GetSequence(), Period: in.GetPeriod().AsDuration()}
	roots := make([]strategy.Root, len(in.GetRoots()))
	for i, m := range in.GetRoots() {
		roots[i] = strategy.Root{Service: m.GetService(), Operation: m.GetOperation(), Traces: float64(m.GetTraces()), Adjusted: m.GetAdjusted()}
	}
	t.sdk.Add(strategy.Report{Report: r, Roots: roots}, now)
	for _, m := range in.GetKeys() {
		r.Traffic = append(r.Traffic, budget.Traffic{
			Key:    budget.Key{Policy: m.GetPolicy(), Key: m.GetKey()},
			Amount: budget.Amount{Traces: m.GetTraces(), Spans: m.GetSpans(), Bytes: m.GetBytes()},
		})
	}
	if t.budget.Add(r, now) {
		t.trial.add(in)
	}
	return t.budget.NodeShare(in.GetNode(), now), true
}

// Trial returns the counts of the active trial, or nil if there is none or this voter is a
// follower.
func (t *traffic) trialNow() (*samplingv1.GetTrialResponse, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ready() {
		return nil, false
	}
	return t.trial.response(), true
}

// budgets returns the budgets of set, each with the policies that share it.
func budgets(set *samplingv1.PolicySet) []budget.Budget {
	list := make([]budget.Budget, len(set.GetBudgets()))
	for i, m := range set.GetBudgets() {
		b := &list[i]
		b.Name = m.GetName()
		switch target := m.GetTarget().(type) {
		case *samplingv1.Budget_TracesPerSecond:
			b.Unit, b.Target = budget.Traces, target.TracesPerSecond
		case *samplingv1.Budget_SpansPerSecond:
			b.Unit, b.Target = budget.Spans, target.SpansPerSecond
		case *samplingv1.Budget_BytesPerSecond:
			b.Unit, b.Target = budget.Bytes, target.BytesPerSecond
		case *samplingv1.Budget_Ratio:
			b.Unit, b.Target = budget.Ratio, target.Ratio
		}
		for _, p := range set.GetPolicies() {
			if p.GetBudget() != "" && p.GetBudget() == m.GetName() {
				weight := p.GetWeight()
				if weight == 0 {
					weight = 1
				}
				b.Policies = append(b.Policies, budget.Policy{Name: p.GetName(), Weight: weight})
			}
		}
	}
	return list
}

// EncodeThresholds encodes t as a PolicySet in JSON. It returns "" if t is nil.
func encodeThresholds(t budget.Thresholds) string {
	if t == nil {
		return ""
	}
	m := &samplingv1.PolicySet{}
	for _, k := range t.Keys() {
		m.Thresholds = append(m.Thresholds, &samplingv1.KeyThreshold{Policy: k.Policy, Key: k.Key, Threshold: t[k].String()})
	}
	return protojson.Format(m)
}

// DecodeThresholds reverses EncodeThresholds. It skips invalid thresholds and returns nil for
// invalid JSON.
func decodeThresholds(content string) budget.Thresholds {
	m := &samplingv1.PolicySet{}
	if content == "" || (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(content), m) != nil {
		return nil
	}
	t := budget.Thresholds{}
	for _, k := range m.GetThresholds() {
		if v, err := threshold.Parse(k.GetThreshold()); err == nil {
			t[budget.Key{Policy: k.GetPolicy(), Key: k.GetKey()}] = v
		}
	}
	return t
}
