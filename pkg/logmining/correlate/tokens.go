package correlate

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const (
	minTokenBytes = 4
	// rareRatio is the inverse frequency from which a token is a keyword.
	rareRatio = 10
	// identifierPrior is the number of records assumed not to contain a given identifier, so
	// that it is rare even among few records.
	identifierPrior = 200
)

// traceIDPattern matches a labeled trace ID or a W3C traceparent. Other hex strings may be hashes.
var traceIDPattern = regexp.MustCompile(`(?i)trace[ ._-]?(?:id)?\W{1,6}([0-9a-f]{16,32})\b|\b00-([0-9a-f]{32})-[0-9a-f]{16}-`)

// hasTraceID reports whether text names a trace. Loggers print zeros outside a trace.
func hasTraceID(text string) bool {
	m := traceIDPattern.FindStringSubmatch(text)
	return m != nil && strings.Trim(m[1]+m[2], "0") != ""
}

func containsID(text, id string) bool { return strings.Contains(strings.ToLower(text), id) }

// tokenize returns the sorted, distinct, lower-case tokens of text.
func tokenize(text string) []string {
	tokens := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.@", r)
	})
	for i := range tokens {
		tokens[i] = strings.Trim(tokens[i], "-_.@")
	}

	tokens = slices.DeleteFunc(tokens, func(t string) bool { return len(t) < minTokenBytes })
	slices.Sort(tokens)
	return slices.Compact(tokens)
}

// isIdentifier reports whether a token may be specific to a request. Many requests share an IP address.
func isIdentifier(token string) bool {
	_, err := netip.ParseAddr(token)
	return err != nil && strings.ContainsAny(token, "0123456789@")
}

// corpus holds the tokens of each record and the number of records with each token.
type corpus struct {
	tokens    [][]string
	frequency map[string]int
}

func newCorpus(records []Record) corpus {
	c := corpus{make([][]string, len(records)), map[string]int{}}
	for i, r := range records {
		c.tokens[i] = tokenize(r.Text)
		for _, token := range c.tokens[i] {
			c.frequency[token]++
		}
	}
	return c
}

// ratio estimates the inverse probability that an unrelated record contains token. It is capped for
// words, which unrelated requests share even if few records contain them.
func (c corpus) ratio(token string) float64 {
	records, frequency := float64(len(c.tokens)), float64(c.frequency[token])
	if isIdentifier(token) {
		return (records + identifierPrior) / frequency
	}
	return min(rareRatio, (records+rareRatio)/frequency)
}

// keywords returns the rare tokens that occur in t, rarest first, and their likelihood ratio. The
// tokens of a message are not independent, so their ratios are added rather than multiplied.
func (c corpus) keywords(tokens []string, t index) (shared []string, ratio float64) {
	for _, token := range tokens {
		if _, ok := t.spanByToken[token]; ok && c.ratio(token) >= rareRatio {
			shared, ratio = append(shared, token), ratio+c.ratio(token)
		}
	}
	slices.SortStableFunc(shared, func(a, b string) int { return cmp.Compare(c.ratio(b), c.ratio(a)) })
	return shared, max(1, ratio)
}
