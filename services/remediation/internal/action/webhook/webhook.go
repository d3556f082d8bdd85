// Package webhook implements the step that sends a signed HTTP request. Package hook defines the
// protocol. The path and query of a URL may contain secrets and appear only in Step.snapshot.
package webhook

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/remediation/hook"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/security/signature"
	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// Action implements action.Action. Each call makes at most one attempt.
type Action struct {
	key       signature.Key
	allow     allowList
	transport Transport
	now       func() time.Time
}

// Transport is the part of http.Transport that an Action uses.
type Transport interface {
	http.RoundTripper
	CloseIdleConnections()
}

// New returns the action for a valid configuration. With an empty allowlist it refuses every step.
func New(cfg Config, now func() time.Time) (*Action, error) {
	return NewWithTransport(cfg, now, newTransport(newAllowList(cfg.Allow)))
}

// NewWithTransport is like New, but transport is responsible for checking resolved addresses.
func NewWithTransport(cfg Config, now func() time.Time, transport Transport) (*Action, error) {
	key, err := cfg.key()
	if err != nil {
		return nil, err
	}
	return &Action{key: key, allow: newAllowList(cfg.Allow), transport: transport, now: now}, nil
}

// Close closes idle connections.
func (a *Action) Close() { a.transport.CloseIdleConnections() }

// snapshot fixes the requests at the time of the dry run, so that repeats are identical.
type snapshot struct {
	URL       string        `json:"url"`
	UndoURL   string        `json:"undo_url,omitempty"`
	DryRunURL string        `json:"dry_run_url,omitempty"`
	Request   hook.Request  `json:"request"`
	Diff      []hook.Change `json:"diff,omitempty"`
}

func newSnapshot(tenantID string, r action.Request) snapshot {
	c, p := r.Cause, r.Parameters
	s := snapshot{URL: p["url"], UndoURL: p["undo_url"], DryRunURL: p["dry_run_url"], Request: hook.Request{
		Tenant: tenantID, IncidentID: r.Incident.GetId(), Service: c.GetService(), ServiceID: c.GetServiceId(),
		FaultType: c.GetFaultType(), Confidence: c.GetConfidence(), Version: c.GetVersion(), Instances: c.GetInstances(), Node: c.GetNode(),
		Message: p["message"], Data: map[string]string{},
	}}
	for name, value := range p {
		if key, ok := strings.CutPrefix(name, playbook.DataPrefix); ok {
			s.Request.Data[key] = value
		}
	}
	return s
}

func loadSnapshot(c action.Call) (s snapshot, err error) {
	if err := json.Unmarshal(c.Step().GetSnapshot(), &s); err != nil {
		return s, fmt.Errorf("%w: decode snapshot: %w", action.ErrRefused, err)
	}
	return s, nil
}

// DryRun checks the URLs against the allowlist. It sends a request only to dry_run_url.
func (a *Action) DryRun(ctx context.Context, r action.Request) (*remediationv1.Step, error) {
	parameters, err := a.publicParameters(r.Parameters)
	if err != nil {
		return nil, err
	}

	s := newSnapshot(tenant.FromContext(ctx), r)
	preview, err := a.preview(ctx, s)
	if err != nil {
		return nil, err
	}

	s.Request.StateVersion = preview.StateVersion
	s.Diff = preview.Diff

	summary := cmp.Or(preview.Summary, s.Request.Message)
	if summary == "" {
		summary = fmt.Sprintf("Call %s for %s", hook.Redact(s.URL), s.Request.Service)
	}

	step := &remediationv1.Step{
		Kind: remediationv1.ActionKind_ACTION_KIND_WEBHOOK, Parameters: parameters, BlastRadius: blastRadius(preview.Replicas),
		Target: &remediationv1.Target{Kind: "service", Name: s.Request.Service, Lease: "service/" + s.Request.Tenant + "/" + s.Request.ServiceID},
		DryRun: oneLine(summary),
		Undo:   "None, because the webhook has no undo_url",
	}
	if s.UndoURL != "" {
		undo := preview.Undo
		if undo == "" {
			undo = "Send an undo request to " + hook.Redact(s.UndoURL)
		}

		step.Undoable = true
		step.Undo = oneLine(undo)
	}
	if s.DryRunURL == "" {
		step.Warnings = []string{"The webhook has no dry_run_url, so its effect is unknown and changes to the target are not detected."}
	}

	for _, c := range preview.Diff {
		step.Diff = append(step.Diff, &remediationv1.FieldChange{Path: c.Path, Before: c.Before, After: c.After})
	}

	if step.Snapshot, err = json.Marshal(s); err != nil {
		return nil, fmt.Errorf("encode snapshot: %w", err)
	}
	return step, nil
}

// publicParameters checks and redacts the URLs. A keyed fingerprint distinguishes the endpoints of
// one host, so that a guard does not mistake them for the same action.
func (a *Action) publicParameters(given map[string]string) (map[string]string, error) {
	public := maps.Clone(given)
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if address := given[name]; playbook.IsURL(name) {
			if err := a.checkURL(address); err != nil {
				return nil, fmt.Errorf("%w (%s)", err, name)
			}

			public[name] = hook.Redact(address)
		}
	}

	mac := hmac.New(sha256.New, a.key)
	mac.Write([]byte(given["url"]))
	public["url_fingerprint"] = fmt.Sprintf("%.4x", mac.Sum(nil))
	return public, nil
}

// preview returns the response of dry_run_url, or an empty one if there is no such URL.
func (a *Action) preview(ctx context.Context, s snapshot) (reply hook.Response, err error) {
	if s.DryRunURL == "" {
		return reply, nil
	}

	s.Request.Phase = hook.DryRun
	s.Request.IdempotencyKey = "dry-run/" + rand.Text()
	body, result, err := a.post(ctx, s.DryRunURL, s.Request)
	if errors.Is(err, action.ErrTargetChanged) && s.Request.StateVersion == "" {
		return reply, fmt.Errorf("%w: %s", action.ErrRefused, result) // the request had no precondition
	}
	if err != nil || len(body) == 0 {
		return reply, err
	}

	if err := json.Unmarshal(body, &reply); err != nil {
		return reply, fmt.Errorf("%w: the dry run must return a JSON object of at most %d bytes: %w", action.ErrRefused, maxResponseBytes, err)
	}
	if r := reply.Replicas; r != nil && !validReplicas(r) {
		return reply, fmt.Errorf("%w: the dry run must return affected >= 0 and 0 <= min_ready <= ready <= total, got %+v", action.ErrRefused, *r)
	}
	return reply, nil
}

// validReplicas reports whether affected >= 0 and 0 <= min_ready <= ready <= total.
func validReplicas(r *hook.Replicas) bool {
	if r.Affected < 0 || r.MinReady < 0 {
		return false
	}
	return r.MinReady <= r.Ready && r.Ready <= r.Total
}

func blastRadius(r *hook.Replicas) *remediationv1.BlastRadius {
	if r == nil {
		return &remediationv1.BlastRadius{}
	}
	return &remediationv1.BlastRadius{AffectedReplicas: r.Affected, TotalReplicas: r.Total, ReadyReplicas: r.Ready, MinReadyReplicas: r.MinReady}
}

// Check repeats the dry run and compares its state version and diff with those of the plan.
func (a *Action) Check(ctx context.Context, c action.Call) (*remediationv1.BlastRadius, error) {
	s, err := loadSnapshot(c)
	if err != nil {
		return nil, err
	}
	if err := a.checkURL(s.URL); err != nil {
		return nil, err
	}
	if s.UndoURL != "" {
		if err := a.checkURL(s.UndoURL); err != nil {
			return nil, err
		}
	}

	preview, err := a.preview(ctx, s)
	if err != nil {
		return nil, err
	}
	if preview.StateVersion != s.Request.StateVersion || !slices.Equal(preview.Diff, s.Diff) {
		return nil, fmt.Errorf("%w: the dry run for %s now has a different result", action.ErrTargetChanged, s.Request.Service)
	}
	return blastRadius(preview.Replicas), nil
}

// Apply sends the request to url. The receiver discards repeats by their idempotency key.
func (a *Action) Apply(ctx context.Context, c action.Call) (string, error) {
	return a.send(ctx, c, hook.Apply)
}

// Progress reports that the change is complete, because the protocol has no progress request.
func (a *Action) Progress(context.Context, action.Call) (action.Progress, error) {
	return action.Progress{Done: true}, nil
}

// Undo sends the request to undo_url, with a key of its own.
func (a *Action) Undo(ctx context.Context, c action.Call) (string, error) {
	return a.send(ctx, c, hook.Undo)
}

func (a *Action) send(ctx context.Context, c action.Call, phase hook.Phase) (string, error) {
	s, err := loadSnapshot(c)
	if err != nil {
		return "", err
	}

	address, r := s.URL, s.Request
	r.Phase, r.IdempotencyKey = phase, c.Key()
	r.RemediationID = c.Plan.GetId()
	r.Playbook = c.Plan.GetPlaybook()
	r.Step = c.Index + 1
	if phase == hook.Undo {
		address = s.UndoURL
		r.IdempotencyKey = c.Key() + "/undo"
		r.ApplyKey = c.Key()
	}

	_, result, err := a.post(ctx, address, r)
	if err != nil {
		return "", err
	}
	return result, nil
}
