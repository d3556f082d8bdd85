// Package redact decides what is a credential, and masks it. It recognizes credentials by their names
// and their forms, so it misses a short password under an ordinary name. Every function that masks
// credentials also masks e-mail addresses and payment card numbers.
//
// Text, Value, Object and Field are for configuration, where any long random string may be a
// credential. Message, Attribute and Telemetry are for prose, where such a string is usually an ID.
// Masking a result again does not change it. All functions are safe for concurrent use.
package redact

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/triflow/triflow/pkg/kube"
)

const mask = kube.Mask

var (
	// secretValue matches every parameter of a URL, and the secrets of a connection string.
	secretValue = regexp.MustCompile(`(?i)([?&][\w.-]+=|(?:password|passwd|pwd|secret|token|(?:api|access|account)[_-]?key)=)('[^']*'|[^\s&;"']+)`)

	// forms are unambiguous in any text. In each list of forms, the first two groups of a pattern are
	// the text before and after the credential.
	forms = []*form{
		newForm("-----begin", `(?s)()-----BEGIN [A-Z0-9 ]+-----.*?(?:-----END [A-Z0-9 ]+-----|$)()`),
		newForm("@", `(://[^\s/:@]*:)\d*[^\d\s/@"',][^\s@"',]*(@)`), // a password with a slash
		newForm("@", `(://)[^\s/:@]{12,}(:?@|:`+mask+`@)`),          // a token as the user
		newForm("@", `(?i)(\bhttps?\\?://)[\w.~%+=-]+(:?@)`),        // HTTP has no use for a user alone, except as a key
		newForm("eyj", `()eyJ[\w-]{8,}\.[\w-]{4,}\.[\w-]*()`),
		newForm("identified password", `(?i)(\b(?:identified (?:with \w+ )?(?:by|as)|password)\s+['"])[^'"]+(['"])`),         // SQL
		newForm("passw secret token key salt", `(?i)((?:passw(?:or)?d|secret|token|key|salt)['"],\s*['"])[^'"]+(['"]\s*\))`), // a call with a name and a value
		newForm("loginmodule", `(\buser_[\w.-]+ *= *\\?")[^"\\]+()`),                                                         // the users of a JAAS login module
		newForm("sshpass sqlcmd", `(\bsshpass +-p *|\bsqlcmd (?:.* )?-P *)\S+()`),
		newForm("--password-stdin", `(\becho +)\S+( *\|.*--password-stdin)`),
		newForm(".auth(", `(\.auth\(['"][^'"]*['"], *['"])[^'"]+(['"])`),
		// A Redis server or proxy quotes the arguments of a command that it does not know.
		newForm("beginning", `(?i)(unknown command .(?:auth|hello|migrate|acl|config)., with args beginning with: )[^"\n]+()`),
		newForm("akia asia", `()\bA[KS]IA[A-Z2-7]{16}\b()`), // an access key of AWS
		newForm("hooks.slack.com", `(hooks\.slack\.com/\w+/)[\w/]+()`),
		newForm("/bot :aa", `(/bot\d{5,}:|\b\d{8,}:AA)[\w-]{30,}()`), // Telegram
		newForm(".office.com infura.io alchemy.com", `(\.office\.com/webhook\w*/|\.infura\.io/(?:ws/)?v3/|\.alchemy\.com/v2/)[\w@/-]+()`),
		newForm(headerKeywords, `(?i)([\[ ]`+credentialField+`:\[)[^\s\]][^\]\n]*()`), // Go's http.Header
		newForm(headerKeywords, `(?i)([\[ ]`+credentialField+`:\\?")\w[^"\\\n]*()`),   // Spring's HttpHeaders
		newForm(headerKeywords, `(?i)([{,]\s+`+credentialField+`: ')[^'\n]+(')`),      // an object in Node.js
		newForm("cookie", `(?i)(cookie[:=] *)[\w.-]+=[^\s;,"'\\\]}]*(?:; *[\w.-]+=[^\s;,"'\\\]}]*)*()`),
		newForm("mysql redis-cli curl", `(\bmysql\w* (?:.* )?-p|\bredis-cli (?:.* )?-a +|\bcurl (?:.* )?(?:-u|--user) +[^\s:]+:)\S+()`),
		// The Kubernetes API server quotes a rejected value without its name.
		newForm("invalid", `(\.(?:value|args|command)(?:\[\d+\])?: Invalid value: ")(?:[^"\\]|\\.)+(")`),
	}
	// fileForms would also match ordinary prose.
	fileForms = []*form{
		newForm("header", `(?i)(header\s+(?:set\s+)?[\w-]*(?:key|token|auth|secret|cookie)[\w-]*\s+)(?:"[^"]*"|[^\s;]+)()`), // a proxy
		newForm("x-", `(?i)((?:^|[\s,])x-[\w-]+=)[^\s,]+()`),                                                                // a list of headers
		newForm("password", `(\b(?:login|machine)\s+\S+\s+password\s+)\S+()`),                                               // .netrc
		newForm(":", `(?m)^([^:\s]+:(?:\d+|\*):[^:\s]+:[^:\s]+:)\S+()$`),                                                    // .pgpass
		newForm(`"`, `(?m)^("[^"\n]+" +")[^"\n]+(")`),                                                                       // the users of PgBouncer
		newForm("stats user", `(\bstats auth [^\s:]+:|\buser \S+ on (?:.* )?>)\S+()`),
		newForm("<", `(?i)(<\w*(?:password|secret|token)>\s+)[^\s<]+()`),
		newForm("value:", `(?i)(\bvalue: *)\S.*(\n\s*name: *"?\w*(?:pass|secret|token|key))`),
		newForm("bearer basic", `(\b(?:[Bb]earer|Basic) +)[\w.~+/=-]{8,}()`),
	}
	// messageForms are stricter variants of fileForms. The token of "Basic authentication" is a word.
	messageForms = []*form{
		newForm("bearer basic", `(\b(?:[Bb]earer|Basic) +)[\w.~+/=-]{2,}[A-Z\d][\w.~+/=-]*()`),
		newForm("_secret _token _password access_key api_key", `(?i)(\b\w*(?:_secret|_token|_password|access_key|api_key) +)[a-z+/]*\d[\w+/=]{19,}()`),
		newForm("auth", `(\bAUTH +(?:PLAIN +)?)[^\s\d]{4,}\d\S*()`), // Redis and SMTP
	}

	// Each of these matches a name, as its first group, up to the start of the value.
	assignment = newForm(": =", `([\w.-]+)\\?["']?[ \t]*(?:=>|[:=])[ \t]*`)
	flag       = newForm("-", `\B(--?[A-Za-z][\w.-]*)(?:[ \t]+|\\?["'],\s*)`)
	directive  = newForm("passw pw community requirepass masterauth _secret _token _key", `(?mi)(?:^[ \t]*|\bidentified )(\w*(?:password|passwd|bindpw|rootpw|community|requirepass|masterauth|_secret|_token|_key))[ \t]+`)
	element    = newForm("<", `<([\w.-]+)>`)
	namedValue = newForm("value", `(?i)(?:name|key)\\?["']?[:=] *\\?["']?([\w.-]+)\\?["']?(?:,\s*|\s+)\\?["']?value\\?["']?[:=] *`)

	word       = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)
	secretWord = regexp.MustCompile(`passw(?:or)?d|passphrase|bindpw|rootpw|r[ow]community|secret|token|credential|requirepass|masterauth|(?:api|access|private|license)key|` +
		`\b(?:(?:db|root|admin|user|key|store)?pass|[a-z]*pwd?|keys?|auth|authorization|cookie|salt|sig|signature|creds|pgpass|netrc|npmrc|userlist|headers)\b`)
	// secretStems has a part of each secretWord, and is much faster to search for.
	secretStems = strings.Fields("pass pw community secret token cred key auth cookie salt sig netrc npmrc userlist headers")
	// lastSecretWord ends a name that is rarely followed by a colon in a sentence.
	lastSecretWord = regexp.MustCompile(`(?i)(?:passw(?:or)?d|passphrase|secret|token|[\w-]key|authorization|cookie)$`)
	passwordWord   = regexp.MustCompile(`(?i)pass|pw|secret`)
	passwordLabel  = regexp.MustCompile(`(?i)(?:passw(?:or)?d|passphrase)$`)
	keyHeader      = regexp.MustCompile(`(?i)^(?:private-token|x-[\w-]*(?:key|token|secret))$`)
	sentenceWord   = regexp.MustCompile(`^\W*(?:\pL\p{Ll}*|\p{Lu}*)\W*$`)
	// settingWord ends the name of a setting that only concerns a credential, such as TOKEN_URL.
	settingWord = regexp.MustCompile(`\b(?:file|path|dir|url|uri|addr|address|host|port|endpoint|service|server|name|ref|ttl|timeout|interval|expiry|` +
		`seconds|enabled|prefix|size|length|type|mode|method|provider|issuer|audience|algorithm|version|` +
		`(?:sort|order|group|partition|shard|cache|foreign|label|topology) keys?)$`)
	placeholder = regexp.MustCompile(`^(?i:true|false|yes|no|on|off|none|null|\$\(\w+\)|\$\{\w+\}|\?[),.]*)?$`)
	ordinary    = regexp.MustCompile(`^(?:\d{1,5}[a-z]{0,2}|https?://\S+|[a-z][a-z0-9.-]*:\d{2,5})$`)
	digestName  = regexp.MustCompile(`(?i)checksum|hash|digest|sha|commit|revision|version`)
	digest      = regexp.MustCompile(`^[0-9a-f]{32,}$`)

	// referenceHeaders matches headers whose values are all Kubernetes variables, such as "authorization=Bearer%20$(TOKEN)".
	referenceHeaders = regexp.MustCompile(`^(?:(?:[A-Za-z-]+=)?(?:(?i:bearer|basic)(?: |%20))?\$\(\w+\)(?:,|$))+$`)

	mysqlProgram = regexp.MustCompile(`(?:^|/)(?:mysql|mariadb)[\w-]*$`)
	longToken    = regexp.MustCompile(`[\w+/-]{20,}={0,2}`)
	longRun      = regexp.MustCompile(`[A-Za-z0-9]{32,}`)
)

// form is a notation of a credential.
type form struct {
	// keywords are in lower case. Each match contains one, so most texts need not be searched.
	keywords []string
	pattern  *regexp.Regexp
}

func newForm(keywords, pattern string) *form {
	return &form{strings.Fields(keywords), regexp.MustCompile(pattern)}
}

// maskForms masks the forms in s. lower is the original text in lower case.
func maskForms(s, lower string, forms []*form) string {
	for _, f := range forms {
		if containsAny(lower, f.keywords) {
			s = f.pattern.ReplaceAllString(s, "${1}"+mask+"${2}")
		}
	}
	return s
}

func containsAny(s string, parts []string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(s, part) })
}

// Message masks the credentials in prose, such as an error, a title or a note. It keeps IDs, hashes and
// the names of objects.
func Message(s string) string { return untilStable(s, maskMessage) }

func maskMessage(s string) string { return maskEncoded(maskProse(s), maxEncodings) }

func maskProse(s string) string {
	lower := strings.ToLower(s)
	s = maskUnambiguous(s, lower)
	s = maskForms(s, lower, messageForms)
	s = maskInContext(s, lower)

	if containsAny(lower, secretStems) {
		for _, names := range []*form{namedValue, assignment, flag, element} {
			s = maskNamed(s, lower, names, messageValueRange)
		}
	}
	return s
}

// Telemetry is like Message, and also masks the values of all URL parameters, which may hold the data
// of users.
func Telemetry(s string) string {
	s = Message(s)
	if !strings.Contains(s, "=") {
		return s
	}
	return secretValue.ReplaceAllString(s, "${1}"+mask)
}

// Attribute masks the value of an attribute, a label or a parameter. Unlike Value, it keeps IDs.
func Attribute(name, value string) string {
	if isCredential(name, value) {
		return mask
	}
	return Message(value)
}

// untilStable repeats a pass, because a mask can complete the form of another credential.
func untilStable(s string, pass func(string) string) string {
	const maxPasses = 4

	for range maxPasses {
		masked := pass(s)
		if masked == s {
			break
		}

		s = masked
	}
	return s
}

func maskUnambiguous(s, lower string) string {
	s = maskURLPasswords(s)
	s = maskForms(s, lower, forms)
	s = maskVendorTokens(s, lower)
	s = maskXMLPairs(s)

	return Personal(s)
}

// Value masks the value of a named setting, such as an environment variable.
func Value(name, value string) string {
	isDigest := digest.MatchString(value)
	switch {
	case referenceHeaders.MatchString(value):
		return value
	case isDigest && strings.Contains(name, "checksum"): // such as Helm's checksum/secret
		return value
	case isCredential(name, value):
		return mask
	case isDigest && digestName.MatchString(name):
		return value
	}
	return Text(value)
}

func isCredentialArg(before []string, arg string) bool {
	previous := before[len(before)-1]
	switch {
	case strings.HasPrefix(arg, "-p") && slices.ContainsFunc(before, mysqlProgram.MatchString):
		return true
	case !strings.HasPrefix(previous, "-") || strings.ContainsAny(previous, "= ") || strings.HasPrefix(arg, "--"):
		return false
	case previous == "-a":
		return slices.Contains(before, "redis-cli")
	case previous == "-u" || previous == "--user":
		return strings.Contains(arg, ":")
	}
	return isCredential(previous, arg)
}

// Text masks the credentials in a script, a configuration file or the output of a container, and leaves
// the rest unchanged.
func Text(s string) string { return untilStable(s, maskFile) }

func maskFile(s string) string {
	lower := strings.ToLower(s)
	s = maskUnambiguous(s, lower)
	s = maskForms(s, lower, fileForms)
	s = maskInContext(s, lower)

	if containsAny(lower, secretStems) {
		for _, names := range []*form{namedValue, assignment, flag, directive, element} {
			s = maskNamed(s, lower, names, valueRange)
		}
	}
	return maskRandom(maskEncoded(s, maxEncodings))
}

// IsCredentialName reports whether the name of a setting or an attribute suggests a credential.
func IsCredentialName(name string) bool {
	if !containsAny(strings.ToLower(name), secretStems) {
		return false
	}

	words := strings.ToLower(strings.Join(word.FindAllString(name, -1), " "))
	return secretWord.MatchString(words) && !settingWord.MatchString(words)
}

// isCredential reports whether the name of a value shows that it is a credential.
func isCredential(name, value string) bool {
	if !IsCredentialName(name) || placeholder.MatchString(value) {
		return false
	}
	return passwordWord.MatchString(name) || !ordinary.MatchString(value)
}

// maskNamed masks the values that follow the names of credentials. findValue is like valueRange.
func maskNamed(s, lower string, names *form, findValue func(s string, name, from int) (start, end int)) string {
	if !containsAny(lower, names.keywords) {
		return s
	}

	var out strings.Builder
	done := 0
	for _, m := range names.pattern.FindAllStringSubmatchIndex(s, -1) {
		name, separator := s[m[2]:m[3]], s[m[3]:m[1]]
		isAddress := separator == ":" && !passwordWord.MatchString(name) && !strings.HasPrefix(s[m[1]:], "\n") // or an image
		isMapKey := name == "key" && (strings.Contains(separator, ":") || restOfXMLKey.MatchString(s[m[1]:]))
		if m[2] < done || isAddress || isMapKey || !IsCredentialName(name) {
			continue
		}

		start, end := findValue(s, m[2], m[1])
		isNextFlag := names == flag && strings.HasPrefix(s[start:end], "--")
		isAssignment := names == directive && strings.IndexAny(s[start:end], "=:") == 0
		isMasked := strings.TrimRight(s[start:end], "]})") == mask
		if isNextFlag || isAssignment || isMasked || !isCredential(name, s[start:end]) {
			continue
		}

		out.WriteString(s[done:start] + mask)
		done = end
	}
	return out.String() + s[done:]
}

// pythonBytes starts a bytes literal.
const pythonBytes = "b'"

// valueRange returns the extent of the value at index from, without quotes. Its name is at index name.
func valueRange(s string, name, from int) (start, end int) {
	rest := s[from:]
	line, _, _ := strings.Cut(rest, "\n")
	prefix := s[strings.LastIndexByte(s[:name], '\n')+1 : name]

	for _, opening := range []string{`"`, `'`, `\"`, pythonBytes} {
		if strings.HasPrefix(rest, opening) {
			start = from + len(opening)
			return start, start + quotedLength(s[start:], strings.TrimPrefix(opening, "b"))
		}
	}

	isBlock := line != "" && strings.Trim(line, "|>+- \r") == ""
	isList := strings.TrimSpace(line) == "" && strings.HasPrefix(strings.TrimSpace(rest), "- ")
	startsLine := strings.Trim(prefix, " \t-") == "" && s[name] != '-'
	switch {
	case strings.HasPrefix(line, "[]string{") && strings.Contains(line, "}"):
		return from, from + strings.Index(line, "}") + 1
	case strings.HasPrefix(rest, "[") && strings.Contains(rest, "]"):
		return from, from + strings.Index(rest, "]") + 1
	case isList:
		return from, from + len(line) + listLength(rest[len(line):])
	case isBlock:
		return from, from + len(line) + blockLength(rest[len(line):], len(prefix))
	case startsLine:
		return from, from + len(strings.TrimRight(line, " \r"))
	}
	return from, from + wordLength(line)
}

// messageValueRange is like valueRange for prose. The range is empty if a colon seems to continue a
// sentence, as in "invalid token: expired" or "Deployment shop/auth: spec.replicas changed".
func messageValueRange(s string, name, from int) (start, end int) {
	start, end = from, from+wordLength(s[from:])
	if strings.IndexAny(s[from:], `"'\[`) == 0 || strings.HasPrefix(s[from:], pythonBytes) {
		start, end = valueRange(s, name, from)
	}

	label, hasColon := strings.CutSuffix(strings.TrimSpace(s[name:from]), ":")
	isFieldOfDocument := strings.ContainsAny(label, `"'=:`)
	if !hasColon || isFieldOfDocument {
		return start, end
	}

	const minBytes = 6

	value := s[start:end]
	isObjectName := strings.HasSuffix(s[:name], "/")
	isWord := len(value) < minBytes || !strings.ContainsAny(value, "0123456789")

	// No sentence continues after the name of a header, and a password needs no digit.
	isCertain := keyHeader.MatchString(label) || passwordLabel.MatchString(label) && !sentenceWord.MatchString(value)
	if isObjectName || isWord && !isCertain || !lastSecretWord.MatchString(label) {
		return from, from
	}
	return start, end
}

// wordLength returns the length of the unquoted value at the start of s.
func wordLength(s string) int {
	if n := strings.IndexAny(s, " \t\r\n&;\"'<"); n >= 0 {
		s = s[:n]
	}
	return len(strings.TrimRight(s, `,\`))
}

func quotedLength(s, quote string) int {
	for i := 0; i < len(s); i++ {
		if strings.HasPrefix(s[i:], quote) {
			return i
		}
		if s[i] == '\\' {
			i++
		}
	}
	return len(s)
}

// blockLength returns the length of the first lines of s that are blank or indented by more than indent.
func blockLength(s string, indent int) (length int) {
	read := 0
	for line := range strings.Lines(s) {
		read += len(line)
		if strings.TrimSpace(line) == "" {
			continue
		}
		if len(line)-len(strings.TrimLeft(line, " \t")) <= indent {
			break
		}

		length = read - len(line) + len(strings.TrimRight(line, "\n"))
	}
	return length
}

// listLength returns the length of the first lines of s that are blank or items of a YAML list.
func listLength(s string) (length int) {
	read := 0
	for line := range strings.Lines(s) {
		read += len(line)

		if item := strings.TrimSpace(line); strings.HasPrefix(item, "- ") {
			length = read - len(line) + len(strings.TrimRight(line, "\n"))
		} else if item != "" {
			break
		}
	}
	return length
}

// maskRandom masks long random strings, except for the tags and digests of images.
func maskRandom(s string) string {
	var out strings.Builder
	done := 0
	for _, m := range longToken.FindAllStringIndex(s, -1) {
		token := s[m[0]:m[1]]
		isDigest := strings.HasSuffix(s[:m[0]], ":") && digest.MatchString(token)
		if isDigest || !isRandom(token) {
			continue
		}

		out.WriteString(s[done:m[0]] + mask)
		done = m[1]
	}
	return out.String() + s[done:]
}

// minWordStarts is the fraction of characters above which a token is random. It is 0.44 for random
// letters and digits, and below 0.2 for most identifiers in camel case.
const minWordStarts = 0.27

func isRandom(token string) bool {
	if strings.ContainsAny(longRun.FindString(token), "0123456789") {
		return true
	}
	if token == strings.ToLower(token) || token == strings.ToUpper(token) {
		return false
	}

	starts := 0
	for i := 1; i < len(token); i++ {
		a, b := rune(token[i-1]), rune(token[i])
		if unicode.IsLower(a) && unicode.IsUpper(b) || unicode.IsLetter(a) && unicode.IsDigit(b) || unicode.IsDigit(a) && unicode.IsLetter(b) {
			starts++
		}
	}
	return float64(starts) > minWordStarts*float64(len(token))
}
