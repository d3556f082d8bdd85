package pipeline

import (
	"path"
	"strings"
)

// slash replaces "/" in keys and globs, because path.Match treats it as a separator.
const slash = "\xff"

// keySet matches attribute keys exactly, or by globs with * and ?.
type keySet struct {
	exact map[string]bool
	globs []string // for path.Match
}

func newKeySet(cfg []string, f *configErrors) keySet {
	k := keySet{exact: map[string]bool{}}
	if !f.checkLen(len(cfg), maxEntries) {
		return k
	}

	for i, key := range cfg {
		switch {
		case key == "" || len(key) > maxKey:
			f.at("[%d]", i).add("%d bytes, want 1 to %d", len(key), maxKey)
		case strings.ContainsAny(key, "*?"):
			k.globs = append(k.globs, strings.NewReplacer(`\`, `\\`, "[", `\[`, "/", slash).Replace(key))
		default:
			k.exact[key] = true
		}
	}
	return k
}

func (k keySet) contains(key string) bool {
	if k.exact[key] {
		return true
	}

	escaped := strings.ReplaceAll(key, "/", slash)
	for _, glob := range k.globs {
		matched, err := path.Match(glob, escaped)
		if matched && err == nil {
			return true
		}
	}
	return false
}
