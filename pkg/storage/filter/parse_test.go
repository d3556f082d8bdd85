package filter

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
)

func TestCanonicalText(t *testing.T) {
	for text, want := range map[string]string{
		`span.a=1&&.b=2.0||span:name!="x"`:          `(span.a = 1 && .b = 2.0) || name != "x"`,
		`span.a=1||.b=true&&(.c>1.5s&&kind=server)`: `(span.a = 1 || .b = true) && .c > 1.5s && kind = server`,
		"!(link.a!~`\\d+`)":                         `!(link.a !~ "\\d+")`,
		`event.name="a"&&event."name"=nil`:          `event:name = "a" && event."name" = nil`,
		`resource."a b".c!=nil`:                     `resource."a b.c" != nil`,
		`span.a = text( "1" )`:                      `span.a = text("1")`,
	} {
		e, err := Parse(otlp.SignalTraces, text)
		require.NoError(t, err, text)
		require.Equal(t, want, e.String())
	}
}

func TestParseErrors(t *testing.T) {
	for text, want := range map[string]string{
		``:                   `character 1: "" is not supported; fields are span.…`,
		`name="é" name="b"`:  "character 10: want && or ||",
		`log.a=1`:            `character 1: "log.a" is not supported`,
		`!name="a"`:          "character 2: want ( after !",
		`name=~"a)|(b"`:      "character 7: want a regular expression",
		`duration=~"1s"`:     "character 11: duration is not a string",
		`.a>true`:            "character 4: true can only be compared with = or !=",
		`status>ok`:          "ok can only be compared with = or !=",
		`.a=NaN`:             `character 4: "NaN", want a quoted string`,
		`.a!=text("1")`:      `text("1") can only be compared with =`,
		`name=text("1")`:     `text("1") is not a valid value for name`,
		`.a=text("1"`:        "character 12: want )",
		`span:parentID=1234`: "1234 is not a valid value for span:parentID",

		strings.Repeat("(", MaxLength):                    "character 34: conditions are nested more than 32 deep",
		strings.Repeat(".a=1&&.a=1||", MaxDepth) + ".a=1": "character 1: conditions are nested more than 32 deep",
		strings.Repeat(" ", MaxLength+1):                  "16385 bytes, want at most 16384",
	} {
		_, err := Parse(otlp.SignalTraces, text)
		require.ErrorContains(t, err, want, text)
	}

	for _, text := range []string{`span.a=1`, `duration>1s`, `event.name="a"`} {
		_, err := Parse(otlp.SignalLogs, text)
		require.ErrorContains(t, err, "is not supported; fields are log.…", text)
	}
}

func TestTerms(t *testing.T) {
	for text, want := range map[string][]Term{
		`span.a="x" && .b=2.0 && link.c=true && .d=1000000`:     {{Key: "a", Text: "x"}, {Key: "b", Text: "2"}, {Key: "c", Text: "true"}, {Key: "d", Text: "1000000"}},
		`status=error && name="n" && duration=1s`:               {{Intrinsic: Status, Text: "error"}, {Intrinsic: Name, Text: "n"}},
		`(span.a=text("1") && .b=2) || event.a=1`:               {{Key: "a", Text: "1"}},
		`.a!=1 && .a>1 && !(.a=1) && .a=~"x" && (.a=1 || .a=2)`: nil,
	} {
		e, err := Parse(otlp.SignalTraces, text)
		require.NoError(t, err)
		require.ElementsMatch(t, want, Terms(e), text)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`resource.service.name = "cart" && !(status = error || span."a b" >= 5.5) || duration > 1s`)
	f.Add("event.\"name\" !~ `x` && .a = text(\"1\") && link.b = nil")
	f.Fuzz(func(t *testing.T, text string) {
		e, err := Parse(otlp.SignalTraces, text)
		if err != nil || len(e.String()) > MaxLength {
			return
		}

		again, err := Parse(otlp.SignalTraces, e.String())
		require.NoError(t, err)
		require.Equal(t, e.String(), again.String())
	})
}
