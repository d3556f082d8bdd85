package drain

import "maps"

// maxCachedForms is the size at which a formCache is cleared.
const maxCachedForms = 2048

// formCache holds results of tree.search by the hash of the form. It must only affect speed, so that
// a restored Miner assigns the same IDs.
type formCache map[uint64]cachedForm

type cachedForm struct {
	template *Template
	leaf     leaf // of the form
}

func (c formCache) add(hash uint64, form *pattern, t *Template) {
	if len(c) >= maxCachedForms {
		clear(c)
	}

	c[hash] = cachedForm{t, leafOf(form)}
}

// invalidate removes the forms that a new or changed template could match.
func (c formCache) invalidate(t *Template) {
	l := leafOf(&t.Pattern)
	maps.DeleteFunc(c, func(_ uint64, f cachedForm) bool {
		fitsVariableLength := l.length == variableLength && int(f.leaf.length) >= t.Pattern.len()
		return f.leaf == l || fitsVariableLength
	})
}
