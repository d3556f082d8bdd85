package remediationcmd

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestDetailsShowExactDiffAndUnknownValues(t *testing.T) {
	var r remediationv1.GetRemediationResponse
	require.NoError(t, protojson.Unmarshal([]byte(`{"remediation": {
		"id": "p1", "title": "Roll back\u001b[2J", "state": "REMEDIATION_STATE_PLANNED", "mode": "MODE_APPROVAL",
		"serviceId": "cart", "faultType": "bad_deploy", "confidence": 0.9, "planHash": "ab12", "expireTime": "2026-01-02T10:00:00Z",
		"steps": [
			{"kind": "ACTION_KIND_ROLLBACK", "target": {"kind": "Deployment", "namespace": "shop", "name": "cart"},
			 "diff": [{"path": "args", "before": "a\nb", "after": "a b"}, {"path": "env", "before": "1"}], "undoable": true, "undo": "Restore revision 4.",
			 "blastRadius": {"affectedReplicas": 4, "totalReplicas": 4, "readyReplicas": 3, "minReadyReplicas": 2, "trafficShare": 0.4}},
			{"kind": "ACTION_KIND_WEBHOOK", "blastRadius": {}, "undo": "No undo_url."}],
		"guards": [{"name": "cooldown", "detail": "2m left"}, {"name": "rate_limit", "passed": true},
			{"name": "no_repeat", "overridable": true}, {"name": "min_healthy_share", "overridable": true}], "overriddenGuards": ["no_repeat"],
		"verification": {"description": "Normal for 30s.", "signals": [
			{"title": "Errors", "unit": "1", "during": 0.5, "current": 0}, {"title": "Latency", "unit": "s", "baseline": 0.02, "during": 0.2}]}}}`), &r))
	require.Equal(t, `Roll back\x1b[2J
  ID:         p1
  State:      awaiting approval
  Cause:      cart (bad_deploy)
  Expires:    2026-01-02T10:00:00Z
  Plan hash:  ab12

Step 1: rollback
  Target:        Deployment shop/cart
  Diff:          args
                 - "a\nb"
                 + a b
                 env
                 - 1
  Blast radius:  replicas: 4 affected (now 3 of 4 ready, at least 2 during the step)
                 share of traffic: 40%
  Undo:          Restore revision 4.

Step 2: webhook
  Blast radius:  replicas: unknown
                 share of traffic: unknown
  No undo:       No undo_url.

Guards
  FAILED                cooldown: 2m left
  passed                rate_limit
  overridden            no_repeat
  FAILED (overridable)  min_healthy_share

Verification
  Check:   Normal for 30s.
  Signal:  Errors: baseline 0%, incident 50%, latest 0%
  Signal:  Latency: baseline 20 ms, incident 200 ms
`, formatPlan(&r))
}
