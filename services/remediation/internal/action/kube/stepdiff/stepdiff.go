// Package stepdiff describes the changes that a step makes to a Kubernetes object, with their credentials masked.
package stepdiff

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/pkg/security/redact"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Fields returns the changed fields of two decoded JSON objects, sorted by path, with their credentials
// masked. It compares the real values, so it includes a field in which only a credential changes.
func Fields(root string, before, after map[string]any) []*remediationv1.FieldChange {
	return maskedDiff(root, before, after, redact.Object)
}

// Manifests is like Fields for two manifests of any kind, either of which may be nil. It omits the identity of the object.
func Manifests(before, after map[string]any) (changes []*remediationv1.FieldChange) {
	kind, _ := cmp.Or(before["kind"], after["kind"]).(string)

	for _, c := range maskedDiff("", before, after, func(_ string, value any) any { return redact.Manifest(kind, value) }) {
		c.Path = strings.TrimPrefix(c.GetPath(), ".")

		isIdentity := slices.Contains([]string{"", "apiVersion", "kind", "metadata.name", "metadata.namespace"}, c.GetPath())
		isEmptyMetadata := strings.HasPrefix(c.GetPath(), "metadata.") && c.GetBefore()+c.GetAfter() == "{}"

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

// IsFile reports whether the value of a ConfigMap has several lines.
func IsFile(value string) bool { return strings.Contains(value, "\n") }

// ByLine replaces the change of a masked file by the changes of its lines. It keeps a change that they would not show.
func ByLine(c *remediationv1.FieldChange) (changes []*remediationv1.FieldChange) {
	before, after := c.GetBefore(), c.GetAfter()

	if !strings.HasPrefix(c.GetPath(), "data.") || !IsFile(before) || !IsFile(after) || before == after {
		return []*remediationv1.FieldChange{c}
	}

	for _, hunk := range udiff.Lines(before, after) {
		line := strings.Count(before[:hunk.Start], "\n") + 1
		removed := before[hunk.Start:hunk.End]

		changes = append(changes, &remediationv1.FieldChange{
			Path: fmt.Sprintf("%s line %d", c.GetPath(), line), Before: removed, After: hunk.New, Redacted: new(strings.Contains(removed+hunk.New, kube.Mask)),
		})
	}
	return changes
}
