// Package stack finds the application's own code in the text of a stack trace. It reads the formats of Node.js, Python,
// Ruby, Go, the JVM and .NET.
package stack

import (
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/truncate"
)

// maxBytes bounds the part of a stack trace that is read.
const maxBytes = 32 << 10

// format is the notation of the frames of one runtime.
type format struct {
	// marker, if set, occurs in every frame. The search for it is far cheaper than a search for frames.
	marker string
	// frame has the groups "function", "file" and "line".
	frame *regexp.Regexp
	// library matches a frame of the runtime or of a dependency.
	library *regexp.Regexp
	// innermostLast is true if callers precede the functions that they call.
	innermostLast bool
}

var formats = []format{
	{
		frame:   regexp.MustCompile(`(?m)^\s*at (?:async |new )?(?:(?P<function>\S+)(?: \[as \S+\])? \()?(?:file://)?(?P<file>[^\s()]+):(?P<line>\d+):\d+\)?$`),
		library: regexp.MustCompile(`node_modules|[( ](node:|internal/)`),
	},
	{
		marker:        `File "`,
		frame:         regexp.MustCompile(`(?m)^[\s|]*File "(?P<file>[^"]+)", line (?P<line>\d+), in (?P<function>\S+)`),
		library:       regexp.MustCompile(`(site|dist)-packages|[/\\]lib[/\\]python\d|"<`),
		innermostLast: true,
	},
	{
		marker:  "rb:",
		frame:   regexp.MustCompile(`(?m)^\s*(?:from )?(?P<file>\S+\.e?rb):(?P<line>\d+):in .(?P<function>[^']+)'`),
		library: regexp.MustCompile(`/gems/|/lib/ruby/`),
	},
	{
		marker:  ".go:",
		frame:   regexp.MustCompile(`(?m)^(?:\S*/)?(?P<function>\S+)\(.*\)\n\t(?P<file>\S+\.go):(?P<line>\d+)`),
		library: regexp.MustCompile(`@v\d|/vendor/|/go[\w.-]*/src/[a-z]+/|^(runtime|panic|net|reflect|sync|database)\b|^go\.opentelemetry\.io/`),
	},
	{
		frame: regexp.MustCompile(`(?m)^\s*at (?:\S+/)?(?P<function>[\w.$<>]+)\((?P<file>\w+\.\w+):(?P<line>\d+)\)`),
		library: regexp.MustCompile(`[ /](javax?|jakarta|jdk|sun|kotlinx?|scala|reactor|okhttp3|feign|redis\.clients|software\.amazon|` +
			`org\.(apache|eclipse|glassfish|hibernate|jboss|jooq|mariadb|postgresql|springframework)|` +
			`io\.(grpc|lettuce|micronaut|netty|opentelemetry|quarkus|undertow|vertx)|com\.(fasterxml|google|mongodb|mysql|sun|zaxxer))\.`),
	},
	{
		marker:  ":line ",
		frame:   regexp.MustCompile(`(?m)^\s*at (?P<function>[^\s(]+)\(.*\) in (?P<file>.+):line (?P<line>\d+)`),
		library: regexp.MustCompile(`at (System|Microsoft|Npgsql|Grpc|StackExchange)\.`),
	},
}

// ApplicationFrame returns the innermost frame that belongs neither to the runtime nor to a dependency, such as
// "computeTax (/app/tax.js:88)". It returns "" if there is none, as for a program that is installed as a package.
// It is safe for concurrent use.
func ApplicationFrame(trace string) string {
	trace = strings.ReplaceAll(truncate.Prefix(trace, maxBytes), "\r\n", "\n")

	for _, f := range formats {
		if !strings.Contains(trace, f.marker) {
			continue
		}

		frames := f.frame.FindAllStringSubmatch(trace, -1)
		if f.innermostLast {
			slices.Reverse(frames)
		}

		for _, frame := range frames {
			if !f.library.MatchString(frame[0]) {
				return f.describe(frame)
			}
		}

		if len(frames) > 0 {
			break
		}
	}
	return ""
}

func (f *format) describe(frame []string) string {
	place := frame[f.frame.SubexpIndex("file")] + ":" + frame[f.frame.SubexpIndex("line")]

	if function := frame[f.frame.SubexpIndex("function")]; function != "" {
		return function + " (" + place + ")"
	}
	return place
}
