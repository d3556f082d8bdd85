package kube

import (
	"strings"

	"github.com/triflow/triflow/pkg/kube/objectdiff"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// diff returns the changed fields of two decoded JSON objects, sorted by path. It redacts the values
// of environment variables and probe headers.
func diff(root string, before, after map[string]any) (changes []*remediationv1.FieldChange) {
	for _, f := range objectdiff.Diff(root, before, after) {
		changes = append(changes, &remediationv1.FieldChange{Path: f.Path, Before: redact(f.Path, f.Before), After: redact(f.Path, f.After)})
	}
	return changes
}

func redact(field, value string) string {
	if value == "" || !strings.HasSuffix(field, "].value") {
		return value
	}
	if strings.Contains(field, ".env[") || strings.Contains(field, ".httpHeaders[") {
		return "(redacted)"
	}
	return value
}
