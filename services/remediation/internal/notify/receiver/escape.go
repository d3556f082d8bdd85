package receiver

import (
	"regexp"
	"strings"

	"golang.org/x/net/publicsuffix"
)

// zeroWidthSpace keeps chat services from recognizing a mention, a link or an emoji.
const zeroWidthSpace = "\u200b"

var (
	// markupBreaker replaces the markup that needs no context. Slack has no escape for its emphasis, so
	// similar characters stand for it.
	markupBreaker = strings.NewReplacer("\n", " ", "\r", " ", "\u2028", " ", "\u2029", " ",
		"](", "]"+zeroWidthSpace+"(", "://", ":"+zeroWidthSpace+"//", "*", "∗", "`", "ˋ")

	// Each of these has the text before the place of a zeroWidthSpace as its first group, and the text after it as its second.
	mention = regexp.MustCompile(`((?:^|[^\pL\pN])@)([\pL\pN])`)
	emoji   = regexp.MustCompile(`(:)((?:[a-z_+-][\w+-]*|\d[\w+-]{2,}):)`)

	// outerUnderscores matches a run that can begin or end emphasis, unlike the underscore of snake_case.
	outerUnderscores = regexp.MustCompile(`(?:^|[^\pL\pN_])_+|_+(?:$|[^\pL\pN_])`)
	dottedName       = regexp.MustCompile(`[\pL\pN-]+(?:\.[\pL\pN-]+)+`)

	// changeLink matches the description of a change that ends with a page of commits on a public code host. Telemetry supplies the
	// address, so no other host becomes a link.
	changeLink = regexp.MustCompile(` (https://(?:github\.com|gitlab\.com|bitbucket\.org)(?:/\w[\w.-]*)+` +
		`/(?:commits?|compare)/[[:xdigit:]]+(?:(?:\.{3}|%0D)[[:xdigit:]]+)?)$`)
)

// breakMarkup returns s as one line that has no emphasis, code, emoji, @mention or link in Slack's markup or in
// Markdown. The caller must still treat angle brackets.
func breakMarkup(s string) string {
	s = markupBreaker.Replace(s)
	s = mention.ReplaceAllString(s, "${1}"+zeroWidthSpace+"${2}")
	s = emoji.ReplaceAllString(s, "${1}"+zeroWidthSpace+"${2}")
	s = dottedName.ReplaceAllStringFunc(s, breakHostName)

	// These characters are markup only in pairs.
	if strings.Count(s, "~") > 1 {
		s = strings.ReplaceAll(s, "~", "∼")
	}
	if strings.Count(s, "_") > 1 {
		s = outerUnderscores.ReplaceAllStringFunc(s, strings.NewReplacer("_", "ˍ").Replace)
	}

	return s
}

// breakHostName keeps a name with a public top-level domain, or that begins with "www.", from becoming a link.
func breakHostName(name string) string {
	topLevel := strings.ToLower(name[strings.LastIndexByte(name, '.'):])
	_, isPublic := publicsuffix.PublicSuffix("name" + topLevel)

	if !isPublic && !strings.HasPrefix(strings.ToLower(name), "www.") {
		return name
	}

	return strings.ReplaceAll(name, ".", "."+zeroWidthSpace)
}

// replaceAngleBrackets is for text whose destination is unknown. Slack would read a mention or a link between the
// brackets, and other destinations would show Slack's entities as they are.
func replaceAngleBrackets(s string) string {
	if !strings.Contains(s, "<") {
		return s
	}

	return strings.NewReplacer("<", "‹", ">", "›").Replace(s)
}

// commitsLink returns the link in the description of a change, or "".
func commitsLink(change string) string {
	if match := changeLink.FindStringSubmatch(change); match != nil {
		return match[1]
	}

	return ""
}
