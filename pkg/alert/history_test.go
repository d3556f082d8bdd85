package alert

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/summary"
)

func TestEpisodesOfFormat10MakeTheirErrorDaily(t *testing.T) {
	day := detect.Day.Milliseconds()

	failure := func(start int64, message string) *test {
		row := summary.Key{Step: summary.Step{Name: "GET /report", Message: summary.Message{Template: message}}}

		failed := new(test)
		failed.Service = "web"
		failed.Kind = detect.Failed
		failed.Start = start
		failed.Last = start + 60_000
		failed.Total = detect.Tally{Requests: 1000, Harmed: 100}
		failed.Parts = []Part{{Key: row, Count: 100}}

		return failed
	}

	var h history

	for _, start := range []int64{day, 2 * day} {
		old := failure(start, "table is locked")
		h = append(h, episode{Service: "web", Kind: detect.Failed, Start: old.Start, Last: old.Last, Size: old.size(), Error: old.errorHash()})
	}

	assert.True(t, h.isDaily(failure(3*day, "table is locked")))
	assert.False(t, h.isDaily(failure(3*day, "disk is full")))
}
