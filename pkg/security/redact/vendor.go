package redact

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/betterleaks/betterleaks/config"
	"github.com/rrethy/ahocorasick"
)

// minTokenBytes is the length of the shortest vendor tokens.
const minTokenBytes = 16

// vendorRules holds the token formats of Betterleaks, which has more rules than Gitleaks and needs
// less memory for them.
type vendorRules struct {
	keywords  *ahocorasick.Matcher
	byKeyword map[string][]*config.Rule
}

// Prepare parses the rules that the first masking would otherwise wait for.
func Prepare() { loadVendorRules() }

// loadVendorRules parses the rules on first use. Each compiles its pattern when it is first needed.
var loadVendorRules = sync.OnceValue(func() vendorRules {
	all, err := config.Default()
	if err != nil {
		panic("parse the embedded rules of Betterleaks: " + err.Error())
	}

	byKeyword := map[string][]*config.Rule{}

	var keywords []string
	for _, id := range all.OrderedRules {
		r := all.Rules[id]

		// The other rules depend on filters, on file names or on a second match.
		if r.Confidence != "high" || r.SkipReport || r.Path != nil || r.Regex == nil {
			continue
		}

		for _, keyword := range r.Keywords {
			if byKeyword[keyword] == nil {
				keywords = append(keywords, keyword)
			}

			byKeyword[keyword] = append(byKeyword[keyword], &r)
		}
	}
	return vendorRules{ahocorasick.CompileStrings(keywords), byKeyword}
})

// maskVendorTokens masks the tokens that contain the mark of their vendor, such as "ghp_". lower is the
// original text in lower case.
func maskVendorTokens(s, lower string) string {
	var seen []string
	for word := range strings.FieldsSeq(lower) {
		if len(word) < minTokenBytes {
			continue
		}

		rules := loadVendorRules()
		for _, m := range rules.keywords.FindAllString(word) {
			keyword := string(m.Word)
			if slices.Contains(seen, keyword) {
				continue
			}

			seen = append(seen, keyword)
			for _, r := range rules.byKeyword[keyword] {
				s = maskRule(s, r, keyword)
			}
		}
	}
	return s
}

func maskRule(s string, r *config.Rule, keyword string) string {
	// Most patterns end with a delimiter, but do not expect all that follow a value in prose.
	spaced := tokenDelimiters.Replace(s)
	for _, m := range r.Regex.FindAllStringIndex(spaced, -1) {
		token := secretOf(r, spaced[m[0]:m[1]])

		// A keyword beside a value is weak evidence, because it can be the name of a service or an image.
		isMarked := strings.Contains(strings.ToLower(token), keyword)
		if isMarked && !isIdentifier(token) {
			s = strings.ReplaceAll(s, token, mask)
		}
	}
	return s
}

var tokenDelimiters = strings.NewReplacer(",", " ", ")", " ", "]", " ", "}", " ", "<", " ", "&", " ", ". ", "  ", ": ", "  ")

// secretOf returns the part of a match that is the secret.
func secretOf(r *config.Rule, match string) string {
	groups := r.Regex.FindStringSubmatch(match)
	switch {
	case len(groups) <= max(1, r.SecretGroup):
		return match
	case r.SecretGroup > 0:
		return groups[r.SecretGroup]
	}
	return cmp.Or(cmp.Or(groups[1:]...), match)
}

// isIdentifier reports whether s consists of words, like the name of a metric or a variable.
func isIdentifier(s string) bool {
	const maxWordBytes = 20

	for word := range strings.SplitSeq(s, "_") {
		if len(word) > maxWordBytes {
			return false
		}
	}
	return !strings.ContainsAny(s, "0123456789") && !isRandom(s)
}
