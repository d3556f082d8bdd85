package edit

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// manager returns the field manager that made an edit, or "" if that is unknown or ambiguous. written
// is the time of its entry in managedFields if that has advanced.
//
// Neither sign suffices alone. Times have a resolution of one second and are absent for the scale
// subresource, and a removed field has no owner.
func manager(before, after *object.Object, fields []kube.FieldChange) (name string, written time.Time) {
	if after == nil {
		return "", time.Time{}
	}

	best := 0
	for _, m := range after.Managers {
		score := 0
		if ownsAny(m, fields) {
			score += 2
		}

		advanced := hasAdvanced(m, before)
		if advanced {
			score += 3
		}

		switch {
		case score > best && advanced:
			name, written = m.Name, m.Time
		case score > best:
			name, written = m.Name, time.Time{}
		case score == best && m.Name != name:
			name = ""
		}

		best = max(best, score)
	}
	return name, written
}

func hasAdvanced(m object.Manager, before *object.Object) bool {
	if before == nil {
		return true
	}

	for _, old := range before.Managers {
		if old.Name == m.Name && old.Operation == m.Operation && old.Subresource == m.Subresource {
			return m.Time.After(old.Time)
		}
	}
	return true
}

// fieldSet is a set of fields in the format FieldsV1.
type fieldSet map[string]fieldSet

func ownsAny(m object.Manager, fields []kube.FieldChange) bool {
	var set fieldSet
	if err := json.Unmarshal(m.Fields, &set); err != nil || len(set) == 0 {
		return false
	}

	for _, f := range fields {
		if f.After != "" && set.contains("."+f.Path) {
			return true
		}
	}
	return false
}

// contains reports whether s has a path, or an atomic value that includes it.
func (s fieldSet) contains(path string) bool {
	if path == "" || len(s) == 0 {
		return true
	}

	for key, child := range s {
		if rest, ok := cutKey(path, key); ok && child.contains(rest) {
			return true
		}
	}
	return false
}

// cutKey removes the first element of a path if a key of a fieldSet can denote it.
func cutKey(path, key string) (rest string, ok bool) {
	if name, isField := strings.CutPrefix(key, "f:"); isField {
		return cutField(path, "."+name)
	}

	item, rest, _ := strings.Cut(path, "]")
	name, isItem := strings.CutPrefix(item, "[")
	hasOtherName := strings.Contains(key, `"name":`) && !strings.Contains(key, `"name":"`+name+`"`)
	return rest, isItem && strings.HasPrefix(key, "k:") && !hasOtherName
}

// cutField removes a prefix of whole elements from a path.
func cutField(path, prefix string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(path, prefix)
	return rest, ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
}
