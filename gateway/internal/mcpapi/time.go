package mcpapi

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/reltime"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rpc"
)

// timeRange holds the time arguments of most tools.
type timeRange struct {
	Start string `json:"start,omitempty" jsonschema:"Start of the time range, in RFC 3339 format or such as now-10m."`
	End   string `json:"end,omitempty" jsonschema:"End of the time range, in RFC 3339 format or such as now."`
}

// parseRange parses the arguments start and end. The result for an empty one is nil.
func parseRange(startText, endText string, now time.Time) (start, end *timestamppb.Timestamp, err error) {
	var violations rpc.Violations
	start, err = parseTime(startText, now)
	violations.Check("start", err)

	end, err = parseTime(endText, now)
	violations.Check("end", err)

	hasBoth := start != nil && end != nil
	if hasBoth && !end.AsTime().After(start.AsTime()) {
		violations.Add("end", fmt.Sprintf("must be after start (%s), got %s", incidentreport.FormatTime(start), incidentreport.FormatTime(end)))
	}
	return start, end, violations.Err()
}

// parseTime parses an absolute or relative time. It returns nil for "".
func parseTime(text string, now time.Time) (*timestamppb.Timestamp, error) {
	if text == "" {
		return nil, nil
	}

	t, err := reltime.Parse(text, now)
	if err != nil {
		return nil, fmt.Errorf("%w, got %s", err, quote(text))
	}
	return timestamppb.New(t), nil
}

// page selects a page of a list.
type page struct {
	timeRange
	PageToken string `json:"page_token,omitempty" jsonschema:"The token of the previous result. The other arguments must be unchanged."`
}

// pageRequest is a parsed page. The token of the API is valid only with an unchanged time range, so
// the token of a tool also holds the time that "now" had on the first page.
type pageRequest struct {
	start, end *timestamppb.Timestamp
	token      string
	nowMillis  int64
}

func (p page) parse(now time.Time) (req pageRequest, err error) {
	req.nowMillis = now.UnixMilli()
	if p.PageToken != "" {
		var prefix string
		prefix, req.token, _ = strings.Cut(p.PageToken, ".")
		req.nowMillis, err = strconv.ParseInt(prefix, 36, 64)
		if err != nil || req.token == "" {
			return req, rpc.InvalidArgument("page_token", "must be the token of the previous result")
		}
	}

	req.start, req.end, err = parseRange(p.Start, p.End, time.UnixMilli(req.nowMillis))
	return req, err
}

// nextToken converts a token of the API to that of a tool. Both are empty on the last page.
func (req pageRequest) nextToken(token string) string {
	if token == "" {
		return ""
	}
	return strconv.FormatInt(req.nowMillis, 36) + "." + token
}
