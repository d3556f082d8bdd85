package tracesample

import (
	"cmp"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/statement"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// queryText returns the SQL statement of span i without its literals. For other query languages, it returns the
// summary, or the operation and its collection, or "".
func (c *Converter) queryText(tv *model.TraceView, i int32) string {
	system := tv.AttrText(i, semconv.DBSystem.Keys()...)

	q := query{system, tv.AttrText(i, semconv.DBQueryText.Keys()...)}

	text, isKnown := c.statements[q]
	if !isKnown && q.text != "" {
		text = statement.Normalize(system, q.text)
		c.statements[query{strings.Clone(system), strings.Clone(q.text)}] = text
	}

	if text == "" && system != "" {
		operation := tv.AttrText(i, semconv.DBOperation.Keys()...)
		collection := tv.AttrText(i, semconv.DBCollection.Keys()...)
		text = cmp.Or(tv.AttrText(i, semconv.DBQuerySummary.Keys()...), strings.TrimSpace(operation+" "+collection))
	}
	return truncate.Valid(text, maxTextBytes)
}

// routeWord matches a segment of a path that is a word or a version.
var routeWord = regexp.MustCompile(`^([a-z][a-z_-]{0,23}|v\d{1,2})$`)

// calledURL returns the URL of the HTTP call of span i, or "". It has no user and no query, and only the start of the path.
func calledURL(tv *model.TraceView, i int32) string {
	u, err := url.Parse(tv.AttrText(i, semconv.URLFull.Keys()...))
	if err != nil || u.Host == "" {
		return ""
	}

	text := u.Scheme + "://" + u.Host
	if len(u.Path) > 1 {
		text += routeOf(u.Path)
	}
	return truncate.Valid(text, maxTextBytes)
}

// routeOf returns the start of a path, up to the first segment that may be an identifier or a token.
func routeOf(path string) (route string) {
	const maxSegments = 3

	for n, segment := range strings.Split(strings.Trim(path, "/"), "/") {
		if n == maxSegments || !routeWord.MatchString(segment) {
			return route + "/*"
		}

		route += "/" + segment
	}
	return route
}

func errorText(tv *model.TraceView, i int32, outcome spanclass.Outcome) string {
	if text := tv.RecordedError(i); text != "" {
		return statement.MaskIn(text)
	}
	if code := responseCode(tv, i); code != "" {
		return code + proxyReason(tv, i)
	}
	if errorType := tv.AttrText(i, "error.type"); errorType != "" {
		return errorType
	}
	if outcome == spanclass.NoResponse {
		return "no response"
	}
	return ""
}

// responseCode returns the HTTP or gRPC status of span i, or "".
func responseCode(tv *model.TraceView, i int32) string {
	httpCode := tv.AttrText(i, semconv.HTTPStatusCode.Keys()...)
	if code := tv.Class(i).HTTPStatus; code != 0 {
		httpCode = strconv.Itoa(int(code))
	}

	// gRPC sends its errors with HTTP 200.
	switch grpcCode := tv.AttrText(i, semconv.RPCStatusCode.Keys()...); {
	case grpcCode != "" && (httpCode == "" || httpCode == "200"):
		return "gRPC status " + grpcCode
	case httpCode != "":
		return "HTTP " + httpCode
	}

	return ""
}

// proxyReason returns the end of an error text that says why a proxy made the response of span i, or "".
func proxyReason(tv *model.TraceView, i int32) string {
	if reason := spanclass.ProxyReason(tv.AttrText(i, spanclass.ResponseFlagsKey)); reason != "" {
		return " from the proxy: " + reason
	}
	return ""
}
