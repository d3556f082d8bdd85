package adaptive

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/sampling/budget"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/document"
	"github.com/triflow/triflow/services/sampling/internal/remote"
	"github.com/triflow/triflow/services/sampling/internal/strategy"
)

const stepInterval = time.Second

// Store provides access to the replicated documents of one tenant.
type Store interface {
	// Configured reports whether the tenant has its own documents.
	Configured() bool
	// IsLeader reports whether this voter may write documents.
	IsLeader() bool
	// Policies returns the active policy set, or nil. The caller must not modify it.
	Policies() *samplingv1.PolicySet
	// Document returns the current version of a document, or nil.
	Document(name string) *samplingv1.Document
	// PutDocument writes a new version if etag matches. An empty etag creates the document.
	PutDocument(name, etag, content string) (*samplingv1.Document, error)
}

// Controller turns traffic reports into budget thresholds, SDK probabilities and shadow evaluation
// counts. It is active only on the leader and restarts from the stored documents after an election.
// It is safe for concurrent use.
type Controller struct {
	documents  Store
	strategies *remote.Strategies
	now        func() time.Time
	log        *slog.Logger

	mu         sync.Mutex // guards the fields below
	leader     bool       // the fields below are initialized for this leadership
	etags      map[string]string
	budget     *budget.Controller
	sdk        *strategy.Adaptive
	shadow     shadow
	overflowed []string
}

func newController(d Store, log *slog.Logger, now func() time.Time) *Controller {
	return &Controller{documents: d, strategies: remote.NewStrategies(d, now), now: now, log: log}
}

// overflowCount returns the number of policies that exceed a key limit.
func (c *Controller) overflowCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.overflowed)
}

// step computes and commits the updates that are due.
func (c *Controller) step() {
	c.mu.Lock()
	if !c.refresh() {
		c.mu.Unlock()
		return
	}

	now := c.now()
	next := map[string]string{
		document.Thresholds:          budget.EncodeThresholds(c.budget.Step(budget.FromPolicies(c.documents.Policies()), now)),
		remote.ProbabilitiesDocument: budget.EncodeThresholds(c.sdk.Step(now)),
		ShadowCountsDocument:         c.shadow.checkpoint(now),
	}
	etags := map[string]string{document.Thresholds: c.etags[document.Thresholds], remote.ProbabilitiesDocument: c.etags[remote.ProbabilitiesDocument], ShadowCountsDocument: c.documents.Document(ShadowCountsDocument).GetEtag()}
	if overflowed := c.budget.Overflowed(); !slices.Equal(overflowed, c.overflowed) {
		c.log.Warn("policy key limit exceeded; additional keys share a threshold", "policies", overflowed, "limit", budget.MaxKeys)
		c.overflowed = overflowed
	}
	c.mu.Unlock()

	for name, content := range next { // the next refresh reads these writes back
		if content == "" {
			continue
		}
		if _, err := c.documents.PutDocument(name, etags[name], content); err != nil {
			c.log.Warn("failed to write document", "document", name, "error", err)
		}
	}
}

// refresh loads changed documents and reports whether this voter is the leader. c.mu must be held.
func (c *Controller) refresh() bool {
	if !c.documents.IsLeader() {
		c.leader = false
		c.budget = nil
		c.sdk = nil
		c.shadow = shadow{}
		c.overflowed = nil
		return false
	}

	now := c.now()
	if !c.leader {
		c.leader, c.etags = true, map[string]string{}
		c.budget = budget.NewController(c.loadThresholds(document.Thresholds), now)
		c.sdk = strategy.NewAdaptive(c.loadThresholds(remote.ProbabilitiesDocument), now)
	}
	if c.documents.Document(document.Thresholds).GetEtag() != c.etags[document.Thresholds] {
		c.budget.SetActive(c.loadThresholds(document.Thresholds), now)
	}
	if c.documents.Document(remote.ProbabilitiesDocument).GetEtag() != c.etags[remote.ProbabilitiesDocument] {
		c.sdk.SetActive(c.loadThresholds(remote.ProbabilitiesDocument), now)
	}
	if s, err := c.strategies.Settings(); err == nil { // otherwise keep the last valid settings
		c.sdk.SetSettings(s, now)
	}
	c.shadow.refresh(c.documents)
	return true
}

// loadThresholds decodes a document and records its etag.
func (c *Controller) loadThresholds(name string) budget.Thresholds {
	d := c.documents.Document(name)
	c.etags[name] = d.GetEtag()
	return budget.DecodeThresholds(d.GetContent())
}

// Report records a node's traffic and returns the fraction of each budget that the node may use
// until its next report. Followers ignore the report.
func (c *Controller) Report(in *samplingv1.ReportTrafficRequest) (share float64, isLeader bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.refresh() {
		return 0, false
	}

	now := c.now()
	r := budget.Report{Node: in.GetNode(), Incarnation: in.GetStartNanos(), Sequence: in.GetSequence(), Period: in.GetPeriod().AsDuration()}
	c.sdk.Add(r, in.GetRoots(), now)
	r.Traffic = budget.TrafficFromProto(in.GetKeys())
	if c.budget.Add(r, now) {
		c.shadow.add(in)
	}
	return c.budget.NodeShare(in.GetNode(), now), true
}

// Shadow returns the counts of the active shadow evaluation, or nil if there is none or this voter is a
// follower.
func (c *Controller) Shadow() (*samplingv1.GetShadowResponse, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.refresh() {
		return nil, false
	}
	return c.shadow.response(), true
}
