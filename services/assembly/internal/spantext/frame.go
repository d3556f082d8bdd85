package spantext

import (
	"cmp"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/trace/stack"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// Frames finds the frames of application code in stack traces. It remembers its results, because a fault repeats a few
// stack traces. The zero value is ready for use. It is not safe for concurrent use.
type Frames struct {
	byHash map[uint64]string
}

// ApplicationFrame returns the frame of application code in which the last exception of span i arose, or "".
func (f *Frames) ApplicationFrame(tv *model.TraceView, i int32) string {
	var trace string

	request, span := tv.Span(i)
	for event := range request.Events(span) {
		if v, ok := request.EventOrLinkAttr(event, "exception.stacktrace"); ok {
			trace = v.Text()
		}
	}

	if trace == "" {
		return ""
	}

	// The message in the first line varies, and is no frame.
	_, frames, _ := strings.Cut(trace, "\n")
	key := xxhash.Sum64String(cmp.Or(frames, trace))

	if _, isKnown := f.byHash[key]; !isKnown {
		if f.byHash == nil {
			f.byHash = map[uint64]string{}
		}

		f.byHash[key] = strings.ToValidUTF8(stack.ApplicationFrame(trace), "")
	}

	return f.byHash[key]
}
