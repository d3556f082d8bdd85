// Package hook defines the messages of the webhook action. Requests are JSON bodies sent with POST
// and signed as described in package signature.
//
// A 2xx status reports success. 408, 409, 425, 429 and 5xx leave the outcome unknown, and the
// request is repeated with the same key and body. 412 reports that the target no longer has
// Request.StateVersion. Any other status refuses the request.
package hook

import "net/url"

// Phase is the purpose of a request.
type Phase string

// The phases of a step. A dry run must not change anything.
const (
	DryRun Phase = "dry_run"
	Apply  Phase = "apply"
	Undo   Phase = "undo"
)

// Request is the body of every request.
type Request struct {
	Phase Phase `json:"phase"`
	// IdempotencyKey equals the Webhook-Id and Idempotency-Key headers. It is the same when an apply
	// or undo request is repeated, and unique for each dry run.
	IdempotencyKey string `json:"idempotency_key"`
	// ApplyKey is the key of the request that an undo reverts. That request may not have arrived.
	ApplyKey string `json:"apply_key,omitempty"`
	// StateVersion is the version that the dry run returned, which precedes the change.
	StateVersion string `json:"state_version,omitempty"`

	// RemediationID, Playbook and Step are unset in a dry run. Step starts at 1.
	RemediationID string `json:"remediation_id,omitempty"`
	Playbook      string `json:"playbook,omitempty"`
	Step          int    `json:"step,omitempty"`

	Tenant     string `json:"tenant"`
	IncidentID string `json:"incident_id"`

	// These fields describe the cause. They are derived from telemetry and are not trustworthy.
	Service    string   `json:"service"`
	ServiceID  string   `json:"service_id"`
	FaultType  string   `json:"fault_type"`
	Confidence float64  `json:"confidence"`
	Version    string   `json:"version,omitempty"`
	Instances  []string `json:"instances,omitempty"`
	Node       string   `json:"node,omitempty"`

	// Message and Data come from the playbook.
	Message string            `json:"message,omitempty"`
	Data    map[string]string `json:"data,omitempty"`
}

// Response is the body of a response. All fields are optional, and all except Summary are read only
// from a dry run.
type Response struct {
	// Summary describes the change, or why it was refused.
	Summary  string    `json:"summary,omitempty"`
	Diff     []Change  `json:"diff,omitempty"`
	Replicas *Replicas `json:"replicas,omitempty"`
	// Undo describes the effect of an undo request.
	Undo string `json:"undo,omitempty"`
	// StateVersion identifies the state of the target. The plan is void once it changes.
	StateVersion string `json:"state_version,omitempty"`
}

// Change is one line of a diff. An empty value is an absent field.
type Change struct {
	Path   string `json:"path"`
	Before string `json:"before"`
	After  string `json:"after"`
}

// Replicas is the blast radius of a change.
type Replicas struct {
	// Affected counts the replicas that are replaced, added or removed.
	Affected int32 `json:"affected"`
	Total    int32 `json:"total"`
	Ready    int32 `json:"ready"`
	// MinReady is the lowest number of ready replicas during the change.
	MinReady int32 `json:"min_ready"`
}

// Redact returns the scheme and host of a URL. Its other parts may contain secrets.
func Redact(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return "invalid URL"
	}
	return u.Scheme + "://" + u.Host
}
