package kube

import (
	"cmp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/pkg/security/redact"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// diff returns the changed fields of two decoded JSON objects, sorted by path, with their credentials
// masked. It compares the real values, so it includes a field in which only a credential changes.
func diff(root string, before, after map[string]any) []*remediationv1.FieldChange {
	return maskedDiff(root, before, after, redact.Object)
}

// manifestDiff is like diff for two manifests of any kind, either of which may be nil. It omits the identity of the object.
func manifestDiff(before, after map[string]any) (changes []*remediationv1.FieldChange) {
	kind := cmp.Or(text(before, "kind"), text(after, "kind"))

	for _, c := range maskedDiff("", before, after, func(_ string, value any) any { return redact.Manifest(kind, value) }) {
		c.Path = strings.TrimPrefix(c.GetPath(), ".")

		isIdentity := slices.Contains([]string{"", "apiVersion", "kind", "metadata.name", "metadata.namespace"}, c.GetPath())
		isEmptyMetadata := strings.HasPrefix(c.GetPath(), metadataPath) && c.GetBefore()+c.GetAfter() == "{}"

		if !isIdentity && !isEmptyMetadata {
			changes = append(changes, c)
		}
	}
	return changes
}

func maskedDiff(root string, before, after map[string]any, mask func(field string, value any) any) (changes []*remediationv1.FieldChange) {
	maskedBefore := objectdiff.Flatten(root, mask(root, before))
	maskedAfter := objectdiff.Flatten(root, mask(root, after))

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
