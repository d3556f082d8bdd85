// Package objectdiff compares two versions of a Kubernetes object. Its functions are safe for concurrent use.
package objectdiff

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/triflow/triflow/pkg/kube"
)

// OrderSuffix follows the path of a list whose items are reordered.
const OrderSuffix = " (order)"

// Diff returns the changed leaves of two decoded JSON objects, sorted by path. All paths begin with root. An item
// of a list is identified by its name if it has one, as in "spec.containers[app].image", and otherwise by its index.
// Reordered items are a change to "PATH (order)". The empty string has the value `""`.
func Diff(root string, before, after map[string]any) (changes []kube.FieldChange) {
	old, updated := Flatten(root, before), Flatten(root, after)

	updatedLists := lists(root, after)
	for field, a := range lists(root, before) {
		if b := updatedLists[field]; !slices.Equal(common(a, b), common(b, a)) {
			old[field+OrderSuffix] = strings.Join(a, ", ")
			updated[field+OrderSuffix] = strings.Join(b, ", ")
		}
	}

	for _, field := range sets.List(sets.KeySet(old).Union(sets.KeySet(updated))) {
		if old[field] != updated[field] {
			changes = append(changes, kube.FieldChange{Path: field, Before: old[field], After: updated[field]})
		}
	}
	return changes
}

// common returns the keys that others has too, in their order.
func common(keys, others []string) []string {
	isOther := sets.New(others...)
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !isOther.Has(key) })
}

// Flatten returns the leaves of a decoded JSON value by path, as Diff names them.
func Flatten(root string, value any) map[string]string {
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
