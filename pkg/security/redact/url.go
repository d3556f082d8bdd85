package redact

import (
	"regexp"
	"strconv"
	"strings"
)

var (
	// urlPassword also matches the data source names of Oracle and of Go's MySQL driver.
	urlPassword = regexp.MustCompile(`(://[^\s/:@]*:|jdbc:oracle:\w+:\w+/)[^\s/]+(@)|(\w:)[^\s/]\S*(@(?:tcp|unix)\()`)
	maskedUser  = regexp.MustCompile(`(\w+)://[^\s/:@]*:` + mask + `@`)
	endOfPath   = regexp.MustCompile(`[\s"',]|[?;&][\w.-]+=|://|$`)
	// pathScheme is a scheme whose paths can contain "@", as in "/@scope/name" or "/cart.git@v1".
	pathScheme = regexp.MustCompile(`(?i)^(?:https?|wss?|s?ftps?|git|ssh|oci|docker)$`)

	percentEscape = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)
	urlComponent  = regexp.MustCompile(`[^\s&"']+`)
)

func maskURLPasswords(s string) string {
	if !strings.Contains(s, "@") {
		return s
	}

	s = urlPassword.ReplaceAllString(s, "${1}${3}"+mask+"${2}${4}")

	// A password with both "@" and "/" continues in what seems to be the host and the path.
	var out strings.Builder
	done := 0
	for _, m := range maskedUser.FindAllStringSubmatchIndex(s, -1) {
		rest := s[m[1]:]
		rest = rest[:endOfPath.FindStringIndex(rest)[0]]
		host, _, _ := strings.Cut(rest, "/")

		isHost := strings.ContainsAny(host, ".:") || host == "localhost"
		if isHost && pathScheme.MatchString(s[m[2]:m[3]]) {
			continue
		}

		out.WriteString(s[done:m[1]])
		done = m[1] + strings.LastIndexByte(rest, '@') + 1
	}
	return out.String() + s[done:]
}

// maxEncodings is how often a text is decoded. A URL in a parameter of a redirect is encoded twice.
const maxEncodings = 3

// maskEncoded masks the credentials in percent-encoded text, and keeps the encoding of the rest.
func maskEncoded(s string, encodings int) string {
	if encodings == 0 || !percentEscape.MatchString(s) {
		return s
	}

	return urlComponent.ReplaceAllStringFunc(s, func(encoded string) string {
		if !percentEscape.MatchString(encoded) {
			return encoded
		}

		decoded, offsets := percentDecode(encoded)

		masked := maskEncoded(maskProse(decoded), encodings-1)
		if masked == decoded {
			return encoded
		}

		// Copy the encoded form of each part that masking has kept.
		parts := strings.Split(masked, mask)
		done := 0
		for i, part := range parts {
			start := strings.Index(decoded[done:], part)
			if i == len(parts)-1 {
				start = strings.LastIndex(decoded[done:], part)
			}
			if start < 0 {
				return mask
			}

			start += done
			done = start + len(part)
			parts[i] = encoded[offsets[start]:offsets[done]]
		}
		return strings.Join(parts, mask)
	})
}

// percentDecode is like url.QueryUnescape, but keeps invalid escapes. offsets has the index in s of each
// decoded byte, followed by len(s).
func percentDecode(s string) (decoded string, offsets []int) {
	var out []byte
	for i := 0; i < len(s); i++ {
		offsets = append(offsets, i)

		c := s[i]
		if c == '+' {
			c = ' '
		} else if c == '%' && i+2 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+3], 16, 8); err == nil {
				c = byte(n)
				i += 2
			}
		}

		out = append(out, c)
	}
	return string(out), append(offsets, len(s))
}
