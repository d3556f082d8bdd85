package filter

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/otlp"
)

func stringAttribute(key, text string) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: text}}}
}

func intAttribute(key string, n int64) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: n}}}
}

func doubleAttribute(key string, x float64) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: x}}}
}

func spanWith(t require.TestingT, attributes ...*commonv1.KeyValue) *Span {
	item := decodedItem{span: &tracev1.Span{Name: "GET", Attributes: attributes}, service: "cart"}
	return item.encodedSpan(t)
}

func newBuilder() *StatisticsBuilder { return NewStatisticsBuilder(func([]byte, otlp.Value) {}) }

func addSpans(b *StatisticsBuilder, spans []*Span) {
	b.Reset()

	for _, s := range spans {
		b.AddTrace(s.Traces, func(int32) string { return s.Service })
	}
}

// checkStatistics checks that neither dictionaries, sketches nor substrings hide a match.
func checkStatistics(t *rapid.T, b *StatisticsBuilder, spans []*Span, draw func() Expr) {
	addSpans(b, spans)
	dictionaries := Statistics(b.AppendTo(nil))

	for i := range b.columns {
		if !b.columns[i].isSketch {
			b.columns[i].convertToSketch()
		}
	}

	sketches := Statistics(b.AppendTo(nil))

	for range 30 {
		e := draw()
		for _, s := range spans {
			if !s.Match(e) {
				require.False(t, dictionaries.EveryTraceMatches(e), "%s", e)
				continue
			}

			require.True(t, dictionaries.MayMatch(e), "dictionaries: %s", e)
			require.True(t, sketches.MayMatch(e), "sketches: %s", e)

			for _, set := range sketches.Substrings(e) {
				require.True(t, containsAny(s.Traces.Bytes, set), "%s: %q", e, set)
			}
		}
	}
}

func TestStatisticsKeepMatchesInAllScopes(t *testing.T) {
	b := newBuilder()

	rapid.Check(t, func(t *rapid.T) {
		var spans []*Span
		for range rapid.IntRange(1, 3).Draw(t, "spans") {
			item := drawItem(t, otlp.SignalTraces)
			item.service = strings.Repeat("a", len(item.resource.GetAttributes())) // as AddSpans requires
			spans = append(spans, item.encodedSpan(t))
		}

		checkStatistics(t, b, spans, func() Expr { return drawExpr(t, otlp.SignalTraces, 0) })
	})
}

// Common values are rare among independent spans, so these spans differ in one part at most.
func TestStatisticsKeepMatchesOfSimilarTraces(t *testing.T) {
	b := newBuilder()

	rapid.Check(t, func(t *rapid.T) {
		first := drawItem(t, otlp.SignalTraces)
		service := func(int32) string { return first.service }

		b.Reset()

		traces := make([][]*Span, rapid.IntRange(1, 3).Draw(t, "traces"))
		for i := range traces {
			var request []byte

			for range rapid.IntRange(1, 2).Draw(t, "spans") {
				item, other := *first, drawItem(t, otlp.SignalTraces)

				switch rapid.IntRange(0, 3).Draw(t, "part") {
				case 1:
					item.span = other.span
				case 2:
					item.resource = other.resource
				}

				span := item.encodedSpan(t)
				traces[i] = append(traces[i], span)
				request = append(request, span.Traces.Bytes...)
			}

			var view otlp.Traces
			require.NoError(t, view.Scan(request, otlp.LevelFraming))
			b.AddTrace(&view, service)
		}

		statistics := Statistics(b.AppendTo(nil))

		for range 100 {
			e := drawExpr(t, otlp.SignalTraces, 2)
			if c, ok := e.(Comparison); ok && rapid.Bool().Draw(t, "interval") {
				e = AllOf(c, drawComparison(t, c.Field))
			}

			for _, spans := range traces {
				hasMatch := false

				for _, s := range spans {
					hasMatch = hasMatch || s.Match(e)

					require.True(t, statistics.MayMatch(e) || !s.Match(e), "%s", e)
					require.True(t, statistics.MayMatch(Not{e}) || s.Match(e), "negation of %s", e)
				}

				require.True(t, hasMatch || !statistics.EveryTraceMatches(e), "%s", e)
			}
		}
	})
}

func TestStatisticsProveThatEveryTraceMatches(t *testing.T) {
	b := newBuilder()

	for n := range int64(3) {
		root := spanWith(t, intAttribute("code", 200), intAttribute("user", n))
		child := spanWith(t, intAttribute("code", 500+n))

		var view otlp.Traces
		require.NoError(t, view.Scan(slices.Concat(root.Traces.Bytes, child.Traces.Bytes), otlp.LevelFraming))
		b.AddTrace(&view, func(int32) string { return "cart" })
	}

	// A fragment of a trace does not count.
	b.AddSpans(spanWith(t).Traces, func(int32) string { return "cart" })
	statistics := Statistics(b.AppendTo(nil))

	for text, want := range map[string]bool{
		`.code = 200`:                true,
		`span.code =~ text("2..")`:   true,
		`.code = 500`:                false,
		`resource.code = 200`:        false,
		`.user != nil`:               true,
		`.user = 0`:                  false,
		`.user = 0 || name = "GET"`:  true,
		`span:service = "cart"`:      true,
		`.code = 200 && .code = 500`: false,
	} {
		e, err := Parse(otlp.SignalTraces, text)
		require.NoError(t, err)
		require.Equal(t, want, statistics.EveryTraceMatches(e), text)
	}
}

func TestStatisticsKeepMatchesOfNumbers(t *testing.T) {
	b := newBuilder()
	genText := rapid.SampledFrom([]string{"1", "-1", "1.5", "+2", "1e+06", "1E6", ".5", "-0", "9007199254740993", "1234", "NaN", "+Inf", "1.2.3"})
	genValue := rapid.OneOf(
		rapid.Map(genText, func(s string) *commonv1.KeyValue { return stringAttribute("a", s) }),
		rapid.Map(genInt, func(n int64) *commonv1.KeyValue { return intAttribute("a", n) }),
		rapid.Map(genDouble, func(x float64) *commonv1.KeyValue { return doubleAttribute("a", x) }),
		rapid.SampledFrom([]*commonv1.KeyValue{
			doubleAttribute("a", math.NaN()), doubleAttribute("a", math.Inf(1)), doubleAttribute("a", math.Inf(-1)),
			{Key: "a", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_BytesValue{BytesValue: []byte{0xd7, 0x6d, 0xf8}}}}, // "1234" in base64
		}),
	)

	rapid.Check(t, func(t *rapid.T) {
		var spans []*Span
		for _, a := range rapid.SliceOfN(genValue, 1, 3).Draw(t, "values") {
			spans = append(spans, spanWith(t, a))
		}

		checkStatistics(t, b, spans, func() Expr {
			c := drawComparison(t, Field{Key: "a"})
			if rapid.Bool().Draw(t, "text") {
				c.Value = Text(genText.Draw(t, "number"))
				c.Op = rapid.SampledFrom([]Op{Equal, Less, LessOrEqual, Greater, GreaterOrEqual}).Draw(t, "op")
			}
			return c
		})
	})
}

// drawPattern returns a pattern that is likely to match text.
func drawPattern(t *rapid.T, text []rune) (pattern string) {
	formats := []string{
		"%s", "%s", "(%s)+", "(?i:%s)", "(?i:%s)", "(?:%s|other)", "(?:other|%s)", "(?:%s){1,2}",
		"%s(?:other)?", "%s(?:other)*", "%s(?:other){0,2}", "%s(?:other|)", "%s(?:other|x*)", ".*%.0s",
	}
	otherCase := strings.NewReplacer("k", "\u212a", "\u212a", "K", "s", "\u017f", "\u017f", "s", "é", "É", "a", "A")

	for len(text) > 0 {
		n := rapid.IntRange(1, len(text)).Draw(t, "runes")
		format, part := rapid.SampledFrom(formats).Draw(t, "format"), regexp.QuoteMeta(string(text[:n]))
		if strings.HasPrefix(format, "(?i") {
			part = otherCase.Replace(part)
		}

		pattern += fmt.Sprintf(format, part)
		text = text[n:]
	}
	return pattern
}

func TestStatisticsKeepMatchesOfStrings(t *testing.T) {
	b := newBuilder()
	genPart := rapid.SampledFrom([]string{"a", "ask", "A\u017f\u212a", "é", "12", "\n", "\xff", "/orders/0123456"})

	rapid.Check(t, func(t *rapid.T) {
		var spans []*Span
		var texts []string
		for range rapid.IntRange(1, 3).Draw(t, "spans") {
			text := strings.Join(rapid.SliceOfN(genPart, 0, 5).Draw(t, "parts"), "")
			texts = append(texts, text)

			// Protobuf rejects invalid UTF-8, so it is inserted after encoding.
			span := spanWith(t, stringAttribute("a", strings.ReplaceAll(text, "\xff", "~")))
			copy(span.Traces.Bytes[strings.LastIndex(string(span.Traces.Bytes), strings.ReplaceAll(text, "\xff", "~")):], text)
			spans = append(spans, span)
		}

		checkStatistics(t, b, spans, func() Expr {
			text := rapid.SampledFrom(texts).Draw(t, "text")
			if rapid.IntRange(0, 2).Draw(t, "comparison") == 2 {
				op := rapid.SampledFrom([]Op{Equal, NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual}).Draw(t, "op")
				return Comparison{Field{Key: "a"}, op, String(text + rapid.SampledFrom([]string{"", "a"}).Draw(t, "suffix"))}
			}

			r, err := NewRegexp(Field{Key: "a"}, drawPattern(t, []rune(text)))
			require.NoError(t, err)

			r.Negated = rapid.IntRange(0, 4).Draw(t, "negated") == 4
			r.Text = rapid.Bool().Draw(t, "text form")
			return r
		})
	})
}

func TestStatisticsExcludeSpans(t *testing.T) {
	var spans []*Span
	for n := range int64(200) {
		spans = append(spans, spanWith(t,
			intAttribute("code", 200+303*(n%2)), intAttribute("size", 10*n), stringAttribute("count", fmt.Sprint(n)),
			stringAttribute("method", []string{"GET", "POST"}[n%2]), stringAttribute("url", fmt.Sprintf("/orders/%d/items", 1000+n)),
			intAttribute("large", 1<<53+1-n),
		))
	}

	b := newBuilder()
	addSpans(b, spans)
	statistics := Statistics(b.AppendTo(nil))

	for text, want := range map[string]bool{
		`.code >= 503`:                        true,
		`.code > 503`:                         false,
		`.code = 404 || .size < 0`:            false,
		`.code =~ text("5..")`:                true,
		`.code =~ text("4..")`:                false,
		`.size >= 1990`:                       true,
		`.size > 1990`:                        false,
		`.large > 9007199254740992`:           true,
		`.count >= text("199")`:               true,
		`.count > text("199")`:                false,
		`.method =~ "P.{3}"`:                  true,
		`.method =~ "P.{2}"`:                  false,
		`.method !~ "GET|POST"`:               false,
		`.url =~ "/orders/11.*"`:              true,
		`.url =~ "/orders/2.*"`:               false,
		`.url =~ "(?i).*(ITEMS|admin)"`:       true,
		`.url =~ "(?i).*(login|admin).*"`:     false,
		`.absent != nil`:                      false,
		`.code > 200 && .code < 500`:          false,
		`.code > 100 && .code < 500`:          true,
		`!(span:service = "cart")`:            false,
		`!(name =~ "G.*" || .code = 200)`:     false,
		`!(.size != nil)`:                     false,
		`!(.code = 200)`:                      true,
		`.absent = nil`:                       true,
		`name != "GET" || span:service < "c"`: false,
	} {
		e, err := Parse(otlp.SignalTraces, text)
		require.NoError(t, err)
		require.Equal(t, want, statistics.MayMatch(e), text)
	}
}

func TestStatisticsWithoutCommonValuesProveNothing(t *testing.T) {
	b := newBuilder()
	addSpans(b, []*Span{spanWith(t, intAttribute("code", 200))})

	current := Statistics(b.AppendTo(nil))
	older := current[:len(current)-len(b.appendCommonColumn(nil))]

	isOK := Comparison{Field{Key: "code"}, Equal, Text("200")}
	require.True(t, current.EveryTraceMatches(isOK))
	require.False(t, older.EveryTraceMatches(isOK))
	require.True(t, older.MayMatch(isOK))
	require.True(t, older.MayMatch(Not{isOK}))
	require.False(t, older.MayMatch(Exists{Field{Key: "absent"}}))
}

func TestSubstringsOfTextFormRequireStrings(t *testing.T) {
	var spans []*Span
	for n := range int64(200) {
		spans = append(spans, spanWith(t, stringAttribute("url", fmt.Sprint("/orders/", n)), intAttribute("size", n)))
	}

	b := newBuilder()
	addSpans(b, spans)
	statistics := Statistics(b.AppendTo(nil))

	e, err := Parse(otlp.SignalTraces, `.url =~ text(".*99.*") && .size =~ text(".*12.*")`)
	require.NoError(t, err)
	require.Equal(t, [][][]byte{{[]byte("99")}}, statistics.Substrings(e))
	require.Empty(t, Statistics(nil).Substrings(e))
}

func TestStatisticsOfManyKeysAreBounded(t *testing.T) {
	value := "The quick brown fox jumps over the lazy dog, and a sphinx of black quartz judges my vow"

	var attributes []*commonv1.KeyValue
	for n := range 2 * maxColumns {
		attributes = append(attributes, stringAttribute(fmt.Sprint("key", n), value))
	}

	b := newBuilder()
	addSpans(b, []*Span{spanWith(t, attributes...)})
	statistics := Statistics(b.AppendTo(nil))
	require.Less(t, len(statistics), maxColumns*len(value))

	for _, a := range attributes {
		require.True(t, statistics.MayMatch(Comparison{Field{Key: a.GetKey()}, Equal, String(value)}), a.GetKey())
	}
}
