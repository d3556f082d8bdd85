package pipeline

import (
	"maps"
	"slices"
	"strings"
)

// keySet matches attribute keys exactly or by glob.
type keySet struct {
	exact map[string]struct{}
	globs []glob
}

func newKeySet(cfg []string, f *configErrors) keySet {
	k := keySet{exact: map[string]struct{}{}}
	if !f.checkLen(len(cfg), maxEntries) {
		return k
	}
	for i, key := range cfg {
		switch {
		case key == "" || len(key) > maxKey:
			f.at("[%d]", i).add("%d bytes, want 1 to %d", len(key), maxKey)
		case strings.ContainsAny(key, "*?"):
			k.globs = append(k.globs, newGlob(key))
		default:
			k.exact[key] = struct{}{}
		}
	}
	return k
}

func (k *keySet) nonEmpty() bool { return len(k.exact)+len(k.globs) > 0 }

// validateRenames validates and returns a mapping from old to new keys.
func validateRenames(cfg map[string]string, f *configErrors) map[string]string {
	if !f.checkLen(len(cfg), maxEntries) {
		return nil
	}
	owners := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(cfg)) {
		to, at := cfg[key], f.at("[%q]", key)
		checkKey(key, at)
		checkKey(to, at)
		switch owner, taken := owners[to]; {
		case to == key:
			at.add("%q cannot be renamed to itself", to)
		case taken:
			at.add("%q is already the new name of %q", to, owner)
		}
		owners[to] = key
	}
	return cfg
}

// contains reports whether key matches the set.
func (k *keySet) contains(key []byte) bool {
	if _, ok := k.exact[string(key)]; ok {
		return true
	}
	for i := range k.globs {
		if k.globs[i].match(key) {
			return true
		}
	}
	return false
}
