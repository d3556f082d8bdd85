package spantext

import (
	"bytes"
)

const (
	// maxStatementBytes is the part of a statement that is read.
	maxStatementBytes = 8192
	// maxSegments is the number of leading segments that describe a path.
	maxSegments = 4
	// maxSegmentBytes is the length above which a segment is taken for a token or a title.
	maxSegmentBytes = 23
)

// AppendShape appends an SQL statement without its numbers, strings and block comments. Statements with the
// same shape have the same normalized text, which takes much longer to compute.
func AppendShape(dst, statement []byte) []byte {
	statement = statement[:min(len(statement), maxStatementBytes)]
	isInName := false

	for len(statement) > 0 {
		c := statement[0]
		statement = statement[1:]
		isInName = isLetter(c) || isInName && isDigit(c)

		switch {
		case isInName:
			dst = append(dst, c)
		case c == '\'':
			_, statement, _ = bytes.Cut(statement, []byte("'"))
		case c == '/' && bytes.HasPrefix(statement, []byte("*")):
			_, statement, _ = bytes.Cut(statement, []byte("*/"))
		case isDigit(c), c <= ' ', c == ',', c == '?', c == '$': // lists of any length have one shape
		default:
			dst = append(dst, c)
		}
	}

	return dst
}

// AppendPath appends the first segments of a URL path, with * for each that may be an identifier.
func AppendPath(dst, path []byte) []byte {
	if end := bytes.IndexAny(path, "?#"); end >= 0 {
		path = path[:end]
	}

	segments := 0

	for segment := range bytes.SplitSeq(path, []byte("/")) {
		switch {
		case len(segment) == 0:
			continue
		case segments == maxSegments:
			return append(dst, "/..."...)
		case isWord(segment):
			dst = append(append(dst, '/'), segment...)
		default:
			dst = append(dst, "/*"...)
		}

		segments++
	}

	return dst
}

// isWord reports whether a segment is a short name without digits, or a version such as "v2".
func isWord(segment []byte) bool {
	if len(segment) == 2 && segment[0] == 'v' {
		return true
	}

	for _, c := range segment {
		if !isLetter(c) && c != '-' && c != '.' {
			return false
		}
	}

	return len(segment) <= maxSegmentBytes
}

func isDigit(c byte) bool  { return c-'0' < 10 }
func isLetter(c byte) bool { return (c|0x20)-'a' < 26 || c == '_' }
