package redact

import (
	"regexp"
	"strings"
	"time"
)

const (
	// credentialHeader is the name of an HTTP header that holds a credential.
	credentialHeader = `(?:(?:proxy-)?authorization|(?:set-)?cookie|api-?key|private-token|x-[\w-]*(?:key|token|secret|auth|signature))`
	// credentialField also matches other names, so it needs an unambiguous notation.
	credentialField = `(?:` + credentialHeader + `|[\w-]*(?:-key|token|secret|password))`
	headerKeywords  = "authorization cookie key token secret passw -auth signature"

	credentialNoun = `(?:passw(?:or)?d|passphrase|secret|token|credentials?|(?:api|access|secret|private|license|signing|auth)[ _-]?key)`
	// predicate is a word after which a colon still introduces the credential. After other words, as in
	// "token of user: ...", it introduces something else.
	predicate = `(?:is|was|has|been|not|value|provided|supplied|given|passed|sent|received|used|found|valid|invalid|incorrect|wrong|` +
		`malformed|unknown|recognized|expired|rejected|revoked|mismatch)`
	changeVerb = `(?:changed|set|reset|rotated|updated)`

	bareValue    = `[^\s"'\\,;&<>()\[\]{}]*[^\s"'\\,;&<>()\[\]{}.]`
	changedValue = `("[^"\n]*"|'[^'\n]*'|[^\s"']*[^\s"',;.)])`
)

var (
	// tokenForms also match ordinary text, so their only group is masked only if it is like a token.
	tokenForms = []*form{
		newForm("passw passphrase secret token credential key",
			`(?i)`+credentialNoun+`(?:(?: `+predicate+`){1,4} ?:|(?: was| has been)? `+changeVerb+` to| is| was) +\\?["'\[]?(`+bareValue+`)`),
		newForm("key credential", `(?i)\b(?:credentials?|(?:api|access|secret|private|license|signing|auth) key) ?[:=] *\\?["'\[]?(`+bareValue+`)`),
		newForm("authorization", `(?i)authorization[:=] *[a-z]+ +(`+bareValue+`)`),                                // after any scheme
		newForm(headerKeywords, `(?i)[\[ ]`+credentialHeader+`:(`+bareValue+`)`),                                  // Go's map[string]string
		newForm(headerKeywords, `(?i)['"]`+credentialHeader+`\\?['"],\s*b?\\?['"]((?:[^x'"\\]|x[^-])[^'"\\\n]*)`), // a list of names and values
	}
	// pathToken is a segment of a path that follows the name of a credential or a webhook.
	pathToken = newForm("token key secret passw hook", `(?i)(?:(?:token|key|secret|password)s?/|hooks?/(?:[\w-]{1,19}/|\d+/){0,3})([\w-]{20,})`)

	// Each of these matches a name, an old value and a new value.
	transitions = []*form{
		newForm("-> => →", `([\w.-]+)["']?(?: `+changeVerb+`)?[:= ] *`+changedValue+` *(?:->|=>|→) *`+changedValue),
		newForm("from", `([\w.-]+)(?:["']|\]\.value)?:?(?: was| has been)?(?: `+changeVerb+`)? from `+changedValue+` to `+changedValue),
	}

	variableName = regexp.MustCompile(`^(?:[A-Z\d]+_[A-Z\d_]+|[A-Z]*PASSWORD)$|[_.](?i:passw(?:or)?d|pass|pwd|secret)$`)
	alphanumeric = regexp.MustCompile(`[A-Za-z0-9]{7,}`)
)

// maskInContext masks the values that only the surrounding words identify as credentials. lower is the
// original text in lower case.
func maskInContext(s, lower string) string {
	for _, f := range transitions {
		s = maskTransitions(s, lower, f)
	}

	for _, f := range tokenForms {
		s = maskGroup(s, lower, f, isLikeToken)
	}
	return maskGroup(s, lower, pathToken, isRandom)
}

// maskGroup masks the first group of each match for which isSecret returns true.
func maskGroup(s, lower string, f *form, isSecret func(string) bool) string {
	if !containsAny(lower, f.keywords) {
		return s
	}

	var out strings.Builder
	done := 0
	for _, m := range f.pattern.FindAllStringSubmatchIndex(s, -1) {
		if isSecret(s[m[2]:m[3]]) {
			out.WriteString(s[done:m[2]] + mask)
			done = m[3]
		}
	}
	return out.String() + s[done:]
}

// maskTransitions masks the old and the new value of a credential.
func maskTransitions(s, lower string, f *form) string {
	if !containsAny(lower, f.keywords) || !containsAny(lower, secretStems) {
		return s
	}

	var out strings.Builder
	done := 0
	for _, m := range f.pattern.FindAllStringSubmatchIndex(s, -1) {
		name, before, after := s[m[2]:m[3]], s[m[4]:m[5]], s[m[6]:m[7]]

		// Other names can be nouns or services, as in "send the token from cart to auth".
		isVariable := variableName.MatchString(name)
		isNoun := lastSecretWord.MatchString(name) || strings.EqualFold(s[max(0, m[3]-len("api key")):m[3]], "api key")
		hasToken := before == mask || isLikeToken(before) || isLikeToken(after)
		isObjectName := strings.HasSuffix(s[:m[2]], "/")
		isSecret := isVariable || isNoun && hasToken
		if isObjectName || !isSecret {
			continue
		}

		for _, value := range [][]int{m[4:6], m[6:8]} {
			if isCredential(name, strings.Trim(s[value[0]:value[1]], `"'`)) {
				out.WriteString(s[done:value[0]] + mask)
				done = value[1]
			}
		}
	}
	return out.String() + s[done:]
}

// isLikeToken reports whether s has a part that is neither a word, a number nor a duration.
func isLikeToken(s string) bool {
	const minRandomBytes = 12

	if _, err := time.ParseDuration(s); err == nil || strings.Contains(s, "://") {
		return false
	}

	for _, part := range alphanumeric.FindAllString(s, -1) {
		isMixed := strings.ContainsAny(part, "0123456789") && strings.Trim(part, "0123456789") != ""
		if isMixed || len(part) >= minRandomBytes && isRandom(part) {
			return true
		}
	}
	return false
}
