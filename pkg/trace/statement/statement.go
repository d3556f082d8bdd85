// Package statement removes the literals from SQL statements, so that the calls of one statement can be counted together
// and its text can be shown. All functions are safe for concurrent use.
package statement

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/DataDog/go-sqllexer"

	"github.com/triflow/triflow/internal/truncate"
)

const (
	// maxBytes bounds the part of a statement that is read.
	maxBytes = 8192
	// maxColumnBytes is the length from which a list of selected columns is left out.
	maxColumnBytes = 60
	// gap matches the space after a command, in which an application may put a comment.
	gap = `\s+(?:/\*.*?\*/\s*)?`
)

var (
	obfuscator = sqllexer.NewObfuscator(sqllexer.WithReplacePositionalParameter(true))
	normalizer = sqllexer.NewNormalizer(
		sqllexer.WithKeepSQLAlias(true), sqllexer.WithKeepIdentifierQuotation(true), sqllexer.WithRemoveSpaceBetweenParentheses(true),
	)

	command = regexp.MustCompile(`(?i)^(select|insert|update|delete|merge|with|call|exec|execute|lock)\s`)
	columns = regexp.MustCompile(`(?i)^(select (?:distinct )?)(.+?)( from )`)
	// ambiguousQuote matches a quote after which the end of a string depends on the settings of the server.
	ambiguousQuote = regexp.MustCompile(`(?i)\\['"]|\bn?q'`)

	// quoted matches the start of a statement that may have literals, within other text.
	quoted = regexp.MustCompile(`(?is)\b(select\s.+\sfrom\s.+\s(where|limit)\s|insert` + gap + `(\w+\s+)?into\s|update` + gap + `\S+\s+set\s|delete` + gap + `from\s)`)
	// appendix matches the excerpt and the parameters that servers and drivers append to an error.
	appendix = regexp.MustCompile(`(?s)\s*(\bLINE \d+: |\[SQL: |\[parameters: |\nparams: ).*`)

	// values match the errors in which a server repeats a value. The groups are the text before and after it.
	values = []struct {
		opening string // the delimiter that precedes the value
		pattern *regexp.Regexp
	}{
		// PostgreSQL
		{`"`, regexp.MustCompile(`(?s)((?:invalid input (?:syntax|value) for|malformed|out of range|invalid value for) ?[^:"]{0,60}: |at or near |\b(?:invalid )?value )".*"()`)},
		{"(", regexp.MustCompile(`(?s)(\bKey \(.*?\)=\(|Failing row contains \().*(\))`)},
		// MySQL and SQL Server
		{"'", regexp.MustCompile(`(?s)(Duplicate entry |[Ii]ncorrect \w+ value: |converting the \w+ value |\bnear )'.*'( for (?:key|column) | at line | to data type )`)},
		{"'", regexp.MustCompile(`(?s)(Truncated (?:incorrect \w+ )?value: )'.*'()`)},
		{"(", regexp.MustCompile(`(?s)(duplicate key value is \().*(\))`)},
		// MongoDB
		{"{", regexp.MustCompile(`(?s)(dup key: ){.*}()`)},
	}
)

// Normalize returns an SQL statement on one line, with ? for each literal or list of literals, and without comments. A
// long list of selected columns becomes "...", and so does a rest that cannot be read safely. system is the value of
// db.system.name, and may be empty.
//
// It returns "" for other query languages, whose values it cannot recognize, and for statements that control a
// transaction or a session.
func Normalize(system, text string) string {
	var omitted string
	if len(text) > maxBytes {
		omitted = " ..."
	}

	text = truncate.Prefix(text, maxBytes)
	if at := ambiguousQuote.FindStringIndex(text); at != nil {
		text = text[:at[0]] + "'"
		omitted = " ..."
	}

	text, _, err := sqllexer.ObfuscateAndNormalize(text, obfuscator, normalizer, sqllexer.WithDBMS(dialectOf(system)))
	if err != nil || !command.MatchString(text) {
		return ""
	}

	text += omitted

	if match := columns.FindStringSubmatch(text); match != nil && len(match[2]) >= maxColumnBytes {
		return match[1] + "..." + match[3] + text[len(match[0]):]
	}
	return text
}

// dialectOf returns MySQL for an unknown system, because that also takes the text in double quotes for a literal.
func dialectOf(system string) sqllexer.DBMSType {
	switch {
	case strings.HasPrefix(system, "postgres"), system == "cockroachdb":
		return sqllexer.DBMSPostgres
	case strings.HasPrefix(system, "oracle"):
		return sqllexer.DBMSOracle
	}
	return sqllexer.DBMSMySQL
}

// MaskIn returns an error message without the values that it repeats, and without the literals of the SQL statement that it
// quotes. A statement that
// precedes the message is removed, so that the message survives truncation.
func MaskIn(message string) string {
	// Most messages lack the punctuation that these expressions need, and the search for it is far cheaper.
	if strings.Contains(message, ": ") {
		message = appendix.ReplaceAllString(message, "")
	}

	for _, value := range values {
		if strings.Contains(message, value.opening) {
			message = value.pattern.ReplaceAllString(message, "${1}?${2}")
		}
	}

	at := quoted.FindStringIndex(message)
	if at == nil {
		return message
	}

	prefix, rest := message[:at[0]], message[at[0]:]
	if text := messageAfter(rest); text != "" {
		return prefix + text
	}

	// Without the system, the text in double quotes may be a name. It is masked all the same.
	return prefix + Normalize("", rest)
}

// messageAfter returns the text that follows a statement and the separator " - ", or "".
func messageAfter(text string) (message string) {
	const separator = " - "

	lexer := sqllexer.New(text, sqllexer.WithDBMS(sqllexer.DBMSMySQL))
	offset := 0

	for token := lexer.Scan(); token.Type != sqllexer.EOF && token.Value != ""; token = lexer.Scan() {
		rest, isSeparator := strings.CutPrefix(text[min(offset, len(text)):], separator)
		first, _ := utf8.DecodeRuneInString(rest)

		if isSeparator && unicode.IsLetter(first) {
			message = rest
		}

		offset += len(token.Value)
	}

	// The separator was a subtraction if the statement continues.
	if strings.Contains(strings.ToLower(message), " where ") {
		return ""
	}
	return message
}
