package scenario

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// String returns a text from which Parse returns the same scenario.
func (s *Scenario) String() string {
	var b strings.Builder

	line := func(keyword string, words ...string) { fmt.Fprintf(&b, "%-8s %s\n", keyword, strings.Join(words, " ")) }

	line("seed", strconv.FormatUint(s.Seed, 10))

	if s.Clock != defaultClock {
		line("clock", formatDuration(s.Clock))
	}

	for _, r := range s.Routes {
		line("system", r.Name(), strconv.FormatFloat(r.PerSecond, 'f', -1, 64)+"/s:", r.Call.String())
	}

	var dialects []string
	for _, service := range slices.Sorted(maps.Keys(s.Dialects)) {
		dialects = append(dialects, service+"="+s.Dialects[service])
	}

	for words := range slices.Chunk(dialects, 6) {
		line("dialect", words...)
	}

	for _, words := range s.settingLines() {
		line("set", words...)
	}

	for _, c := range s.Changes {
		line("at "+formatDuration(c.At), c.String())
	}

	if s.Duration != s.defaultDuration() {
		line("until", formatDuration(s.Duration))
	}

	for _, e := range s.Expectations {
		line(e.Keyword(), e.Line)
	}
	return b.String()
}

// settingLines returns each component that has settings, followed by them.
func (s *Scenario) settingLines() (lines [][]string) {
	for i, setting := range s.Settings {
		if i == 0 || setting.Component != s.Settings[i-1].Component {
			lines = append(lines, []string{setting.Component})
		}

		last := len(lines) - 1
		lines[last] = append(lines[last], setting.Assignment())
	}
	return lines
}

// Assignment returns the setting as parameter=value.
func (s Setting) Assignment() string {
	return string(s.Parameter) + "=" + s.Parameter.definition().format(s.Value)
}

// Keyword returns the first word of the line.
func (e *Expectation) Keyword() string {
	if e.IsScored {
		return "score"
	}
	return "expect"
}

// String returns the call as in a "system" line.
func (c Call) String() string {
	var calls []string
	for _, next := range c.Calls {
		calls = append(calls, next.String())
	}

	switch len(calls) {
	case 0:
		return c.Component
	case 1:
		return c.Component + " -> " + calls[0]
	}
	return c.Component + " -> (" + strings.Join(calls, ", ") + ")"
}

// String returns the text of the change after its time.
func (c *Change) String() string {
	words := []string{c.Component}
	if c.Replica > 0 {
		words[0] += "/" + strconv.Itoa(c.Replica)
	}

	switch d := c.Parameter.definition(); {
	case d.phrase != "" && c.Value == d.faulty:
		words = append(words, d.phrase)
	case d.phrase != "" && d.high > 1 || d.phrase != "" && d.unit == share:
		words = append(words, d.phrase, d.format(c.Value))
	default:
		words = append(words, c.Assignment())
	}

	if c.Path != "" {
		words = append(words, "on", c.Path)
	}
	if c.Caller != "" {
		words = append(words, "from", c.Caller)
	}
	if c.ByDeploy && c.Parameter != Version {
		words = append(words, "by deploy")
	}
	if c.For > 0 {
		words = append(words, "for", formatDuration(c.For))
	}
	if c.Every > 0 {
		words = append(words, "every", formatDuration(c.Every))
	}
	return strings.Join(words, " ")
}

// formatDuration omits the trailing units that are zero.
func formatDuration(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}
