// Package reltime parses times that are absolute or relative to the present.
package reltime

import (
	"errors"
	"strings"
	"time"

	"github.com/prometheus/common/model"
)

var errSyntax = errors.New("must be now, a relative time such as now-10m or now-1h30m, or an RFC 3339 time such as 2026-01-02T15:04:05Z")

// Parse parses an RFC 3339 time, "now", or "now-" or "now+" followed by a Prometheus duration such as
// 7d12h. The error lists the accepted forms and does not quote text.
func Parse(text string, now time.Time) (time.Time, error) {
	offset, isRelative := strings.CutPrefix(text, "now")
	if !isRelative {
		t, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return time.Time{}, errSyntax
		}
		return t, nil
	}
	if offset == "" {
		return now, nil
	}

	d, err := model.ParseDuration(offset[1:])
	if err != nil {
		return time.Time{}, errSyntax
	}

	switch offset[0] {
	case '-':
		return now.Add(-time.Duration(d)), nil
	case '+':
		return now.Add(time.Duration(d)), nil
	}
	return time.Time{}, errSyntax
}
