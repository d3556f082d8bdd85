package kube

import (
	"strings"

	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/pkg/security/redact"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// diff returns the changed fields of two decoded JSON objects, sorted by path, with their credentials
// masked. It compares the real values, so it includes a field in which only a credential changes.
func diff(root string, before, after map[string]any) (changes []*remediationv1.FieldChange) {
	maskedBefore := objectdiff.Flatten(root, redact.Object(root, before))
	maskedAfter := objectdiff.Flatten(root, redact.Object(root, after))

	for _, f := range objectdiff.Diff(root, before, after) {
		c := &remediationv1.FieldChange{Path: f.Path, Before: maskedBefore[f.Path], After: maskedAfter[f.Path]}
		if strings.HasSuffix(f.Path, objectdiff.OrderSuffix) { // not a leaf, but a list of names
			c.Before = f.Before
			c.After = f.After
		}

		c.Redacted = new(c.GetBefore() != f.Before || c.GetAfter() != f.After)
		changes = append(changes, c)
	}
	return changes
}
