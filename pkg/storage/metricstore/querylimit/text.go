package querylimit

import (
	"context"
	"fmt"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/strutil"

	"github.com/triflow/triflow/internal/regexpsize"
	"github.com/triflow/triflow/pkg/membudget"
)

const (
	maxTextBytes = 100_000
	// maxOperators limits the operators and opening brackets of a query, and so the depth of its recursion.
	maxOperators = 1000
	// maxRegexpBytes limits the compiled regular expressions of all label matchers of a query, and that of a function.
	maxRegexpBytes = 32 << 20

	// The memory of a parsed query. An operator includes the stack frames of its evaluation.
	bytesPerTextByte, bytesPerOperator = 32, 8 << 10
)

var errLargeRegexp = fmt.Errorf("the regular expressions exceed the limit of %d MiB when compiled", maxRegexpBytes>>20)

// CheckText must be called before a query or a series selector is parsed. It reserves the memory of the parsed form,
// and returns an error that names the limit if the text is too long or too complex. It does not report syntax errors.
func CheckText(ctx context.Context, text string) error {
	if n := len(text); n == 0 || n > maxTextBytes {
		return fmt.Errorf("must be 1 to %d bytes, got %d", maxTextBytes, n)
	}

	operators, patterns := scan(text)
	if operators > maxOperators {
		return fmt.Errorf("must have at most %d operators and opening brackets, got %d", maxOperators, operators)
	}

	if err := membudget.Hold(ctx, int64(len(text)*bytesPerTextByte+operators*bytesPerOperator)); err != nil {
		return err
	}

	var regexpBytes int64
	for _, pattern := range patterns {
		size, err := measureRegexp(ctx, pattern)
		if err != nil {
			return err
		}

		regexpBytes += size.Bytes
		if regexpBytes > maxRegexpBytes {
			return errLargeRegexp
		}
	}
	return membudget.Hold(ctx, regexpBytes)
}

// scan counts the tokens that can nest expressions, and returns the regular expressions of the label matchers.
func scan(text string) (operators int, patterns []string) {
	lexer := parser.Lex(text)

	var item parser.Item
	for item.Typ != parser.EOF && item.Typ != parser.ERROR {
		previous := item.Typ

		lexer.NextItem(&item)

		for item.Typ == parser.COMMENT {
			lexer.NextItem(&item)
		}

		opens := item.Typ == parser.LEFT_PAREN || item.Typ == parser.LEFT_BRACKET
		if opens || item.Typ.IsOperator() {
			operators++
		}

		isPattern := previous == parser.EQL_REGEX || previous == parser.NEQ_REGEX
		if isPattern && item.Typ == parser.STRING {
			pattern, _ := strutil.Unquote(item.Val) // the parser reports an invalid string
			patterns = append(patterns, pattern)
		}
	}
	return operators, patterns
}

// measureRegexp returns the size of a pattern, and reserves the memory that this takes.
func measureRegexp(ctx context.Context, pattern string) (regexpsize.Size, error) {
	if err := membudget.Reserve(ctx, min(regexpsize.ParseBytes(pattern), maxRegexpBytes)); err != nil {
		return regexpsize.Size{}, err
	}
	return regexpsize.Measure(pattern, maxRegexpBytes), ctx.Err()
}
