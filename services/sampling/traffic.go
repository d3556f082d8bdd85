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
	// sharesName has for SDKs, by service and operation, what document.Thresholds has by policy and key.
	sharesName = "remote-sampling.shares"

	turnEvery = time.Second
)

// documents are what is in the first log, as this voter knows it.
type documents interface {
	// leads tells that this voter may change it.
	leads() bool
	// policies gives the set in force, nil without one. It is not to be changed.
	policies() *samplingv1.PolicySet
	// document gives the current version, nil without one.
	document(name string) *samplingv1.Document
	// put writes the next version if etag is that of the current one, or "" and there is none.
	put(name, etag, content string) (*samplingv1.Document, error)
}

// traffic is what the leader hears of the nodes, and what it makes of it: the thresholds of budgets, the shares for SDKs,
// and the counts of the trial. It begins anew with each leader, from what is in force.
type traffic struct {
	documents  documents
	strategies *strategies
	now        func() time.Time
	log        *slog.Logger

	mu     sync.Mutex // guards all below
	leader bool       // whether the others are those of this leader
	known  map[string]string
	budget *budget.Controller
	sdk    *strategy.Adaptive
	trial  trial
	shared []string
}

func newTraffic(d documents, s *strategies, deps Deps) (*traffic, error) {
	t := &traffic{documents: d, strategies: s, now: deps.Now, log: deps.Log}
	_, err := deps.Meter.Int64ObservableGauge("triflow.sampling.budget.shared", metric.WithUnit("{policy}"),
		metric.WithDescription("Policies that have more keys than are told apart; the others share a threshold. 0 but on the leader."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			t.mu.Lock()
			defer t.mu.Unlock()
			o.Observe(int64(len(t.shared)))
			return nil
		}))
	return t, err
}

// run keeps the thresholds up to date while this voter leads, until ctx ends.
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

// turn works out what is due and has it agreed.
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
	if shared := t.budget.Shared(); !slices.Equal(shared, t.shared) {
		t.log.Warn("keys beyond the limit share a threshold", "policies", shared, "limit", budget.MaxKeys)
		t.shared = shared
	}
	t.mu.Unlock()
	for name, content := range next { // what is written is taken up in the next turn
		if content == "" {
			continue
		}
		if _, err := t.documents.put(name, etags[name], content); err != nil {
			t.log.Warn("document not written", "document", name, "error", err)
		}
	}
}

// ready brings the state in line with what is agreed, and tells whether this voter leads. The lock has to be held.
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
		t.budget.InForce(t.thresholds(document.Thresholds), now)
	}
	if t.documents.document(sharesName).GetEtag() != t.known[sharesName] {
		t.sdk.InForce(t.thresholds(sharesName), now)
	}
	if s, err := t.strategies.settings(); err == nil { // else what was said before holds on
		t.sdk.Use(s, now)
	}
	t.trial.follow(t.documents)
	return true
}

// thresholds reads a document and notes its version.
func (t *traffic) thresholds(name string) budget.Thresholds {
	d := t.documents.document(name)
	t.known[name] = d.GetEtag()
	return decodeThresholds(d.GetContent())
}

// add takes the report of a node in, and gives the part of each budget that is the node's until the next. It is false when this
// voter does not lead.
func (t *traffic) add(in *samplingv1.ReportTrafficRequest) (part float64, leads bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ready() {
		return 0, false
	}
	now := t.now()
	r := budget.Report{Node: in.GetNode(), Life: in.GetStartNanos(), Sequence: in.GetSequence(), Period: in.GetPeriod().AsDuration()}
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
	return t.budget.Part(in.GetNode(), now), true
}

// trialNow gives the counts of the trial, nil without one, and whether this voter leads.
func (t *traffic) trialNow() (*samplingv1.GetTrialResponse, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ready() {
		return nil, false
	}
	return t.trial.response(), true
}

// budgets gives those of a policy set with the policies that share each.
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

// encodeThresholds gives the content of a document, "" for nil. Like the other sets, it is a PolicySet in JSON.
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

// decodeThresholds passes over what it cannot read.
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
