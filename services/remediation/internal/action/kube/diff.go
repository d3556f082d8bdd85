package kube

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// diff returns the changed fields of two decoded JSON objects, sorted by path. It redacts the values
// of environment variables and probe headers.
func diff(root string, before, after map[string]any) []*remediationv1.FieldChange {
	old, updated := flatten(root, before), flatten(root, after)
	var changes []*remediationv1.FieldChange
	for _, field := range sets.List(sets.KeySet(old).Union(sets.KeySet(updated))) {
		if old[field] != updated[field] {
			changes = append(changes, &remediationv1.FieldChange{Path: field, Before: redact(field, old[field]), After: redact(field, updated[field])})
		}
	}
	return changes
}

func redact(field, value string) string {
	if value != "" && strings.HasSuffix(field, "].value") && (strings.Contains(field, ".env[") || strings.Contains(field, ".httpHeaders[")) {
		return "(redacted)"
	}
	return value
}

// flatten returns the leaves of a decoded JSON value by path, such as "spec.containers[app].image".
// List items are identified by name, or by index if the name is absent or repeated.
func flatten(root string, value any) map[string]string {
	leaves := map[string]string{}
	switch v := value.(type) {
	case nil:
	case map[string]any:
		if len(v) == 0 {
			leaves[root] = "{}"
		}
		for key, child := range v {
			maps.Copy(leaves, flatten(root+"."+key, child))
		}
	case []any:
		seen := sets.New("")
		for i, child := range v {
			object, _ := child.(map[string]any)
			key, _ := object["name"].(string)
			if seen.Has(key) {
				key = strconv.Itoa(i)
			}
			seen.Insert(key)
			maps.Copy(leaves, flatten(root+"["+key+"]", child))
		}
	case float64:
		leaves[root] = strconv.FormatFloat(v, 'f', -1, 64)
	default:
		leaves[root] = cmp.Or(fmt.Sprint(v), `""`)
	}
	return leaves
}
