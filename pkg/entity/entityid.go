package entity

import "strings"

// FormatID returns an ID such as "pod:shop/api-0". It omits empty leading elements of path.
//
// The format is internal to Triflow.
func FormatID(kind string, path ...string) string {
	escaped := make([]string, len(path))
	for i, part := range path {
		escaped[i] = strings.ReplaceAll(strings.ReplaceAll(part, "%", "%25"), "/", "%2F")
	}
	return kind + ":" + strings.TrimLeft(strings.Join(escaped, "/"), "/")
}

// IDPath returns the path of an ID that was formatted from n elements. The result has length n.
func IDPath(id string, n int) []string {
	_, text, _ := strings.Cut(id, ":")
	parts := strings.SplitN(text, "/", n)
	path := make([]string, n)

	for i, part := range parts {
		path[n-len(parts)+i] = strings.ReplaceAll(strings.ReplaceAll(part, "%2F", "/"), "%25", "%")
	}
	return path
}
