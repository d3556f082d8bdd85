package promapi

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"time"

	"github.com/prometheus/common/model"

	"github.com/triflow/triflow/pkg/rpc"
)

// maxListed is the default and maximum number of series, labels or metrics in a response.
const maxListed = 100_000

// params parses the parameters of a request and collects their errors. Empty parameters are treated
// as absent.
type params struct {
	values url.Values
	rpc.Violations
}

func (p *params) reject(name, want string) {
	p.Add(name, fmt.Sprintf("must be %s, got %q", want, p.values.Get(name)))
}

func (p *params) require(names ...string) {
	for _, name := range names {
		if p.values.Get(name) == "" {
			p.Add(name, "must not be empty")
		}
	}
}

// time parses fractional Unix seconds or RFC 3339. Numbers above 1e11 are treated as milliseconds,
// which Grafana sends when probing for exemplar support.
func (p *params) time(name string, fallback time.Time) time.Time {
	text := p.values.Get(name)
	if text == "" {
		return fallback
	}
	if s, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(s) < 1<<50 {
		if s <= 1e11 {
			s *= 1000
		}

		text = time.UnixMilli(int64(math.Round(s))).UTC().Format(time.RFC3339Nano) // limits the year to 9999
	}

	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		p.reject(name, "Unix seconds or a time such as 2026-01-02T15:04:05Z")
	}
	return t
}

// timeRange parses the inclusive range from start to end. An absent bound is the zero time.
func (p *params) timeRange() (start, end time.Time) {
	start = p.time("start", time.Time{})
	end = p.time("end", time.Time{})
	if !end.IsZero() && end.Before(start) {
		p.Add("end", "must not be before start")
	}
	return start, end
}

// duration parses fractional seconds or a duration such as 1h30m.
func (p *params) duration(name string, fallback time.Duration) time.Duration {
	text := p.values.Get(name)
	if text == "" {
		return fallback
	}
	if s, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(s) < math.MaxInt64/1e9 {
		return time.Duration(s * 1e9)
	}

	d, err := model.ParseDuration(text)
	if err != nil {
		p.reject(name, "seconds or a duration such as 1h30m")
		return fallback
	}
	return time.Duration(d)
}

// limit parses the maximum number of results. Zero selects maxListed.
func (p *params) limit() int {
	text := p.values.Get("limit")
	if text == "" {
		return maxListed
	}

	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > maxListed {
		p.reject("limit", fmt.Sprintf("between 1 and %d", maxListed))
		return maxListed
	}

	return cmp.Or(n, maxListed)
}
