package novelty

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func at(second int) time.Time { return time.Unix(1_700_000_000+int64(second), 0) }

// every returns n templates that first occur at regular intervals.
func every(from, interval, n int) (templates []Template) {
	for i := range n {
		templates = append(templates, Template{First: at(from + i*interval)})
	}
	return templates
}

func TestFind(t *testing.T) {
	var w Warmup
	for second := 600; second >= 0; second-- {
		w.Observe(at(second))
	}
	w.Observe(at(-86400)) // a wrong timestamp

	for name, tc := range map[string]struct {
		templates []Template
		want      []int
	}{
		"start-up":                   {every(0, 30, 4), nil},
		"after start-up":             {slices.Concat(every(0, 0, 50), every(120, 60, 5)), []int{50, 51, 52, 53, 54}},
		"constant discovery":         {every(0, 10, 1000), nil},
		"warning during discovery":   {append(every(0, 10, 30), Template{at(300), true}), []int{30}},
		"deployment and a later one": {append(every(600, 0, 100), Template{First: at(1300)}), []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 100}},
	} {
		var got []int
		for _, f := range Find(w, tc.templates) {
			got = append(got, f.Index)
		}
		require.Equal(t, tc.want, got, name)
	}
	require.Equal(t, []Finding{{0, 1.0 / 722}}, Find(w, every(86400, 0, 1)))
	require.Empty(t, Find(w[:warmupWindows-1], every(86400, 0, 1)), "the service has no history")
}
