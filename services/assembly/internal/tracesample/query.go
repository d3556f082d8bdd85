package tracesample

import (
	"regexp"
	"strings"

	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/truncate"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// maxQueryBytes bounds the part of a statement that is read.
const maxQueryBytes = 2048

var (
	sqlStart = regexp.MustCompile(`(?i)^(select|insert|update|delete|merge|with|call|exec|execute|lock)\s`)
	// sqlToken matches comments and literals. Where dialects disagree on the end of a string (\', $$
	// and q'), it matches the rest of the statement.
	sqlToken = regexp.MustCompile(`(?is)/\*.*?(\*/|$)|(--|#\s)[^\n]*|(\$\w*\$|\bq').*|` +
		`('([^'\\]|\\[^'])*('|.*))+|"([^"\\]|\\[^"])*("|.*)|\$?\b\d[\w.-]*`)
	// quotesIdentifiers matches the database systems in which double quotes never enclose a string.
	quotesIdentifiers = regexp.MustCompile(`^(postgresql|cockroachdb|oracle)`)
)

// queryText returns the SQL statement of span i with ? for its literals and without comments. For
// other query languages, whose values it cannot recognize, it returns db.query.summary or "".
func queryText(tv *model.TraceView, i int32) string {
	text := truncate.Prefix(tv.AttrText(i, semconv.DBQueryText.Keys()...), maxQueryBytes)
	text = strings.TrimSpace(sqlToken.ReplaceAllStringFunc(text, func(token string) string {
		switch {
		case strings.ContainsAny(token[:1], "/-#"):
			return " "
		case token[0] == '"' && quotesIdentifiers.MatchString(tv.AttrText(i, semconv.DBSystem.Keys()...)):
			return token
		}
		return "?"
	}))
	if !sqlStart.MatchString(text) {
		text = tv.AttrText(i, "db.query.summary")
	}
	return truncate.Valid(strings.Join(strings.Fields(text), " "), maxTextBytes)
}
