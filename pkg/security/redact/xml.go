package redact

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// A message may quote any part of a document, so these patterns take the place of a parser.
var (
	xmlTag       = regexp.MustCompile(`<!\[CDATA\[(?s:.*?)\]\]>|<(/?)([A-Za-z][\w:.-]*)((?:\s+[\w:.-]+\s*=\s*(?:"[^"]*"|'[^']*'))*)\s*(/?)>`)
	xmlAttribute = regexp.MustCompile(`([\w:.-]+)\s*=\s*("[^"]*"|'[^']*')`)

	// xmlName and xmlValue match the elements and attributes that form a pair, such as param-name.
	xmlName  = regexp.MustCompile(`(?i)(?:name|key)$`)
	xmlValue = regexp.MustCompile(`(?i)(?:value|^string)$`)
	// restOfXMLKey matches the text after "key=" or "<key>" if the key is the name of a pair.
	restOfXMLKey = regexp.MustCompile(`^(?:"[^"]*"|'[^']*')(?:\s+value\s*=|>[^<\s])|^[^<]*</key>\s*<(?:value|string|integer|true|false)`)
)

// span is the range [start, end) of a text.
type span struct{ start, end int }

// xmlElement is an open element.
type xmlElement struct {
	tag string
	// content is the index after the start tag.
	content int
	// ownName is the name in an attribute.
	ownName string
	// childName and childValue are the children that await the other half of their pair.
	childName   string
	childValue  *span
	hasChildren bool
}

// xmlScanner finds the values of credentials in pairs of a name and a value.
type xmlScanner struct {
	text string
	// open begins with an element that stands for the whole text.
	open  []*xmlElement
	found []span
}

// maskXMLPairs masks the values whose name is in a sibling element or in an attribute, in either order.
func maskXMLPairs(s string) string {
	if !strings.Contains(s, "<") {
		return s
	}

	x := &xmlScanner{text: s, open: []*xmlElement{{}}}
	for _, m := range xmlTag.FindAllStringSubmatchIndex(s, -1) {
		switch isData := m[4] < 0; {
		case isData:
		case m[3] > m[2]:
			x.end(s[m[4]:m[5]], m[0])
		default:
			x.start(s[m[4]:m[5]], span{m[6], m[7]}, m[1])

			if isEmpty := m[9] > m[8]; isEmpty {
				x.end(s[m[4]:m[5]], m[1])
			}
		}
	}

	x.finish()
	return maskSpans(s, x.found)
}

func (x *xmlScanner) start(tag string, attributes span, content int) {
	e := &xmlElement{tag: tag, content: content}

	var values []span
	for _, m := range xmlAttribute.FindAllStringSubmatchIndex(x.text[attributes.start:attributes.end], -1) {
		name := x.text[attributes.start+m[2] : attributes.start+m[3]]
		value := span{attributes.start + m[4] + 1, attributes.start + m[5] - 1}

		switch {
		case xmlValue.MatchString(name):
			values = append(values, value)
		case xmlName.MatchString(name) && !IsCredentialName(e.ownName):
			e.ownName = x.text[value.start:value.end]
		}
	}

	for _, value := range values {
		x.pair(e.ownName, value)
	}

	x.open[len(x.open)-1].hasChildren = true
	x.open = append(x.open, e)
}

// end closes the innermost element, whose content ends at the given index. It ignores other tags.
func (x *xmlScanner) end(tag string, at int) {
	e := x.open[len(x.open)-1]
	if e.tag != tag {
		return
	}

	x.open = x.open[:len(x.open)-1]
	parent, content := x.open[len(x.open)-1], span{e.content, at}

	switch {
	case e.hasChildren:
		return
	case e.ownName != "":
		x.pair(e.ownName, content)
	case xmlName.MatchString(tag):
		parent.childName = x.text[content.start:content.end]
	case xmlValue.MatchString(tag):
		x.pair(parent.ownName, content)
		parent.childValue = &content
	}

	if parent.childName != "" && parent.childValue != nil {
		x.pair(parent.childName, *parent.childValue)
		parent.childName = ""
		parent.childValue = nil
	}
}

// finish handles a text that was truncated within a value, or between a value and its name.
func (x *xmlScanner) finish() {
	if last := x.open[len(x.open)-1]; xmlValue.MatchString(last.tag) || last.ownName != "" {
		x.end(last.tag, len(x.text))
	}

	for _, e := range x.open[1:] {
		if e.childValue != nil && e.ownName == "" {
			x.found = append(x.found, *e.childValue)
		}
	}
}

func (x *xmlScanner) pair(name string, value span) {
	if isCredential(strings.TrimSpace(name), strings.TrimSpace(x.text[value.start:value.end])) {
		x.found = append(x.found, value)
	}
}

func maskSpans(s string, spans []span) string {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.start, b.start) })

	var out strings.Builder
	done := 0
	for _, r := range spans {
		if r.start >= done {
			out.WriteString(s[done:r.start] + mask)
			done = r.end
		}
	}
	return out.String() + s[done:]
}
