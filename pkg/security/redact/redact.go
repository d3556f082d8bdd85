// Package redact masks credentials in text. It recognizes them by their names and their forms, so it
// misses a short password under an ordinary name. Its functions are safe for concurrent use.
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
	// urlPassword also matches the data source names of Oracle and of Go's MySQL driver.
	urlPassword = regexp.MustCompile(`(://[^\s/:@]*:|jdbc:oracle:\w+:\w+/)[^\s/]+(@)|(\w:)[^\s/]+(@(?:tcp|unix)\()`)
	// secretValue matches every parameter of a URL, and the secrets of a connection string.
	secretValue = regexp.MustCompile(`(?i)([?&][\w.-]+=|(?:password|passwd|pwd|secret|token|(?:api|access|account)[_-]?key)=)('[^']*'|[^\s&;"']+)`)

	// In each form, the first two groups are the text before and after the credential.
	forms = []*regexp.Regexp{
		regexp.MustCompile(`(?s)()-----BEGIN [A-Z0-9 ]+-----.*?(?:-----END [A-Z0-9 ]+-----|$)()`),
		regexp.MustCompile(`(://[^\s/:@]*:)\d*[^\d\s/@"',][^\s@"',]*(@)`), // a password with a slash
		regexp.MustCompile(`(://)[^\s/:@]{12,}(:?@|:` + mask + `@)`),      // a token as the user
		regexp.MustCompile(`(\b(?:[Bb]earer|Basic) +)[\w.~+/=-]{8,}()`),
		regexp.MustCompile(`()eyJ[\w-]{8,}\.[\w-]{4,}\.[\w-]*()`),
		regexp.MustCompile(`()\b(?:(?:AKIA|ASIA)[A-Z0-9]{16}|(?:gh[pousr]_|github_pat_|glpat-|xox[a-z]-|[sr]k_(?:live|test)_|sk-|AIza|hvs\.|npm_|whsec_)[\w-]{16,})()`),
		regexp.MustCompile(`(?i)(\b(?:identified (?:with \w+ )?(?:by|as)|password)\s+['"])[^'"]+(['"])`),                     // SQL
		regexp.MustCompile(`(?i)((?:passw(?:or)?d|secret|token|key|salt)['"],\s*['"])[^'"]+(['"]\s*\))`),                     // a call with a name and a value
		regexp.MustCompile(`(?i)(header\s+(?:set\s+)?[\w-]*(?:key|token|auth|secret|cookie)[\w-]*\s+)(?:"[^"]*"|[^\s;]+)()`), // a proxy
		regexp.MustCompile(`(?i)((?:^|[\s,])x-[\w-]+=)[^\s,]+()`),                                                            // a list of headers
		regexp.MustCompile(`(\b(?:login|machine)\s+\S+\s+password\s+)\S+()`),                                                 // .netrc
		regexp.MustCompile(`(?m)^([^:\s]+:(?:\d+|\*):[^:\s]+:[^:\s]+:)\S+()$`),                                               // .pgpass
		regexp.MustCompile(`(?m)^("[^"\n]+" +")[^"\n]+(")`),                                                                  // the users of PgBouncer
		regexp.MustCompile(`(\bsshpass +-p *|\bsqlcmd (?:.* )?-P *|\bstats auth [^\s:]+:|\buser \S+ on (?:.* )?>)\S+()`),
		regexp.MustCompile(`(\becho +)\S+( *\|.*--password-stdin)`),
		regexp.MustCompile(`(\.auth\(['"][^'"]*['"], *['"])[^'"]+(['"])`),
		regexp.MustCompile(`(?i)(<\w*(?:password|secret|token)>\s+)[^\s<]+()`),
		regexp.MustCompile(`(?i)(\bvalue: *)\S.*(\n\s*name: *"?\w*(?:pass|secret|token|key))`),
		regexp.MustCompile(`(hooks\.slack\.com/\w+/)[\w/]+()`),
		regexp.MustCompile(`(\bmysql\w* (?:.* )?-p|\bredis-cli (?:.* )?-a +|\bcurl (?:.* )?(?:-u|--user) +[^\s:]+:)\S+()`),
	}

	// Each of these matches a name, as its first group, up to the start of the value.
	assignment = regexp.MustCompile(`([\w.-]+)\\?["']?[ \t]*(?:=>|[:=])[ \t]*`)
	flag       = regexp.MustCompile(`\B(--?[A-Za-z][\w.-]*)(?:[ \t]+|["'],\s*)`)
	directive  = regexp.MustCompile(`(?mi)(?:^[ \t]*|\bidentified )(\w*(?:password|passwd|bindpw|rootpw|community|requirepass|masterauth|_secret|_token|_key))[ \t]+`)
	element    = regexp.MustCompile(`<([\w.-]+)>`)
	namedValue = regexp.MustCompile(`(?:name|key)"?[:=] *"?([\w.-]+)"?,?\s+"?value"?[:=] *`)

	word       = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)
	secretWord = regexp.MustCompile(`passw(?:or)?d|passphrase|bindpw|rootpw|r[ow]community|secret|token|credential|requirepass|masterauth|(?:api|access|private|license)key|` +
		`\b(?:pass|pwd?|keys?|auth|authorization|cookie|salt|sig|signature|creds|pgpass|netrc|npmrc|userlist|headers)\b`)
	passwordWord = regexp.MustCompile(`(?i)pass|pw|secret`)
	// settingWord ends the name of a setting that only concerns a credential, such as TOKEN_URL.
	settingWord = regexp.MustCompile(`\b(?:file|path|dir|url|uri|addr|address|host|port|endpoint|service|server|name|ref|ttl|timeout|interval|expiry|` +
		`seconds|enabled|prefix|size|length|type|mode|method|provider|issuer|audience|algorithm|version)$`)
	placeholder = regexp.MustCompile(`^(?i:true|false|yes|no|on|off|none|null|\$\(\w+\)|\$\{\w+\})?$`)
	ordinary    = regexp.MustCompile(`^(?:\d{1,5}[a-z]{0,2}|https?://\S+|[a-z][a-z0-9.-]*:\d{2,5})$`)
	digestName  = regexp.MustCompile(`(?i)checksum|hash|digest|sha|commit|revision|version`)
	digest      = regexp.MustCompile(`^[0-9a-f]{32,}$`)

	mysqlProgram = regexp.MustCompile(`(?:^|/)(?:mysql|mariadb)[\w-]*$`)
	longToken    = regexp.MustCompile(`[\w+/-]{20,}={0,2}`)
	longRun      = regexp.MustCompile(`[A-Za-z0-9]{32,}`)
)

// Telemetry masks the passwords of URLs and connection strings, and the values of all URL parameters,
// which may hold the data of users.
func Telemetry(s string) string {
	return secretValue.ReplaceAllString(maskURLPasswords(s), "${1}"+mask)
}

func maskURLPasswords(s string) string {
	return urlPassword.ReplaceAllString(s, "${1}${3}"+mask+"${2}${4}")
}

// Value masks the value of a named setting, such as an environment variable.
func Value(name, value string) string {
	isDigest := digest.MatchString(value)
	switch {
	case isDigest && strings.Contains(name, "checksum"): // such as Helm's checksum/secret
		return value
	case isCredential(name, value):
		return mask
	case isDigest && digestName.MatchString(name):
		return value
	}
	return Text(value)
}

// Args returns a command line with its credentials masked.
func Args(args []string) []string {
	masked := make([]string, len(args))
	for i, arg := range args {
		masked[i] = Text(arg)
		if i > 0 && isCredentialArg(args[:i], arg) {
			masked[i] = mask
		}
	}
	return masked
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

// Text masks the credentials in a message, a script or a configuration file, and leaves the rest unchanged.
func Text(s string) string {
	s = maskURLPasswords(s)
	for _, form := range forms {
		s = form.ReplaceAllString(s, "${1}"+mask+"${2}")
	}

	for _, names := range []*regexp.Regexp{namedValue, assignment, flag, directive, element} {
		s = maskNamed(s, names)
	}
	return maskRandom(s)
}

// IsCredentialName reports whether the name of a setting or an attribute suggests a credential.
func IsCredentialName(name string) bool {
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

// maskNamed masks the values that follow the names of credentials.
func maskNamed(s string, names *regexp.Regexp) string {
	var out strings.Builder
	done := 0
	for _, m := range names.FindAllStringSubmatchIndex(s, -1) {
		name, separator := s[m[2]:m[3]], s[m[3]:m[1]]
		isAddress := separator == ":" && !passwordWord.MatchString(name) && !strings.HasPrefix(s[m[1]:], "\n") // or an image
		isMapKey := name == "key" && strings.Contains(separator, ":")
		if m[2] < done || isAddress || isMapKey {
			continue
		}

		start, end := valueRange(s, m[2], m[1])
		isNextFlag := names == flag && strings.HasPrefix(s[start:end], "--")
		isAssignment := names == directive && strings.IndexAny(s[start:end], "=:") == 0
		if isNextFlag || isAssignment || !isCredential(name, s[start:end]) {
			continue
		}

		out.WriteString(s[done:start] + mask)
		done = end
	}
	return out.String() + s[done:]
}

// valueRange returns the extent of the value at index from, without quotes. Its name is at index name.
func valueRange(s string, name, from int) (start, end int) {
	rest := s[from:]
	line, _, _ := strings.Cut(rest, "\n")
	prefix := s[strings.LastIndexByte(s[:name], '\n')+1 : name]

	for _, quote := range []string{`"`, `'`, `\"`} {
		if strings.HasPrefix(rest, quote) {
			return from + len(quote), from + len(quote) + quotedLength(rest[len(quote):], quote)
		}
	}

	isBlock := line != "" && strings.Trim(line, "|>+- \r") == ""
	isList := strings.TrimSpace(line) == "" && strings.HasPrefix(strings.TrimSpace(rest), "- ")
	startsLine := strings.Trim(prefix, " \t-") == "" && s[name] != '-'
	switch {
	case strings.HasPrefix(rest, "[") && strings.Contains(rest, "]"):
		return from, from + strings.Index(rest, "]") + 1
	case isList:
		return from, from + len(line) + listLength(rest[len(line):])
	case isBlock:
		return from, from + len(line) + blockLength(rest[len(line):], len(prefix))
	case startsLine:
		return from, from + len(strings.TrimRight(line, " \r"))
	}

	if n := strings.IndexAny(line, " \t\r&;\"'<"); n >= 0 {
		line = line[:n]
	}
	return from, from + len(strings.TrimRight(line, ","))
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
