package kube

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// diff returns the changed fields of two decoded JSON objects, sorted by path. It redacts the values
// of environment variables and probe headers. Reordered list items are a change to "PATH (order)".
func diff(root string, before, after map[string]any) []*remediationv1.FieldChange {
	old, updated := flatten(root, before), flatten(root, after)
	oldLists, updatedLists := lists(root, before), lists(root, after)
	for field, a := range oldLists {
		if b := updatedLists[field]; !slices.Equal(filter(a, sets.New(b...).Has), filter(b, sets.New(a...).Has)) {
			old[field+" (order)"], updated[field+" (order)"] = strings.Join(a, ", "), strings.Join(b, ", ")
		}
	}
	var changes []*remediationv1.FieldChange
	for _, field := range sets.List(sets.KeySet(old).Union(sets.KeySet(updated))) {
		if old[field] != updated[field] {
			changes = append(changes, &remediationv1.FieldChange{Path: field, Before: redact(field, old[field]), After: redact(field, updated[field])})
		}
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

// flatten returns the leaves of a decoded JSON value by path, such as "spec.containers[app].image".
func flatten(root string, value any) map[string]string {
	leaves := map[string]string{}
	walk(root, value, func(field string, value any) {
		switch v := value.(type) {
		case nil, []any:
		case map[string]any:
			if len(v) == 0 {
				leaves[field] = "{}"
			}
		case float64:
			leaves[field] = strconv.FormatFloat(v, 'f', -1, 64)
		default:
			text := fmt.Sprint(v)
			if text == "" {
				text = `""`
			}

			leaves[field] = text
		}
	})
	return leaves
}

// lists returns the item keys of each list in a decoded JSON value by path.
func lists(root string, value any) map[string][]string {
	keys := map[string][]string{}
	walk(root, value, func(field string, value any) {
		if items, ok := value.([]any); ok {
			keys[field] = itemKeys(items)
		}
	})
	return keys
}

func walk(field string, value any, visit func(field string, value any)) {
	visit(field, value)

	switch v := value.(type) {
	case map[string]any:
		for key, child := range v {
			walk(field+"."+key, child, visit)
		}
	case []any:
		for i, key := range itemKeys(v) {
			walk(field+"["+key+"]", v[i], visit)
		}
	}
}

// itemKeys identifies list items by name, or by index if the name is absent or repeated.
func itemKeys(items []any) []string {
	keys, seen := make([]string, len(items)), sets.New("")
	for i, item := range items {
		object, _ := item.(map[string]any)
		keys[i], _ = object["name"].(string)
		if seen.Has(keys[i]) {
			keys[i] = strconv.Itoa(i)
		}
		seen.Insert(keys[i])
	}
	return keys
}
