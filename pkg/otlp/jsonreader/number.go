package jsonreader

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
	"strings"
)

// Integer parses a JSON number in [low, high] without loss of precision. Negative values are
// returned in two's complement. Like protojson, it accepts forms such as 1e3 and 5.0.
func Integer(text string, low int64, high uint64) (uint64, bool) {
	if v, err := strconv.ParseUint(text, 10, 64); err == nil && text[0] != '0' {
		return v, v <= high
	}

	digits, ok := integerDigits(text)
	if !ok {
		return 0, false
	}
	if strings.HasPrefix(digits, "-") {
		v, err := strconv.ParseInt(digits, 10, 64)
		return uint64(v), err == nil && v >= low
	}

	v, err := strconv.ParseUint(digits, 10, 64)
	return v, err == nil && v <= high
}

// integerDigits rewrites an integral JSON number without its fraction and exponent.
func integerDigits(text string) (string, bool) {
	if !IsNumber([]byte(text)) {
		return "", false
	}

	mantissa, exponent := text, 0
	if e := strings.IndexAny(text, "eE"); e >= 0 {
		n, err := strconv.Atoi(text[e+1:])
		if err != nil || n > 32 || n < -32 {
			return "", false
		}

		mantissa, exponent = text[:e], n
	}

	whole, fraction, _ := strings.Cut(mantissa, ".")
	if exponent > 0 {
		fraction += strings.Repeat("0", exponent)
		whole, fraction = whole+fraction[:exponent], fraction[exponent:]
	} else if digits := len(strings.TrimPrefix(whole, "-")); exponent < 0 {
		n := min(-exponent, digits)
		whole, fraction = whole[:len(whole)-n], whole[len(whole)-n:]+fraction
		if n == digits {
			whole += "0"
		}
	}
	return whole, strings.Trim(fraction, "0") == ""
}

// IsNumber reports whether b is a JSON number without surrounding white space.
func IsNumber(b jsontext.Value) bool {
	return b.Kind() == '0' && len(bytes.TrimSpace(b)) == len(b) && b.IsValid()
}
