package offline

import (
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"
)

const (
	redrawInterval = 200 * time.Millisecond
	eraseLine      = "\r\x1b[K"
)

// Progress shows the current step on one line of a terminal. Each step erases the line when it ends.
// A nil Progress shows nothing. It is not safe for concurrent use.
type Progress struct {
	out io.Writer
	// drawn is zero while the line is empty.
	drawn time.Time
}

// NewProgress returns nil unless out is a terminal.
func NewProgress(out io.Writer) *Progress {
	file, ok := out.(*os.File)
	if !ok || !term.IsTerminal(int(file.Fd())) || os.Getenv("TERM") == "dumb" {
		return nil
	}
	return &Progress{out: out}
}

func (p *Progress) reading(readBytes, totalBytes int64) {
	const mib = 1 << 20

	if readBytes > totalBytes { // the size of a pipe is unknown
		p.show("Reading: %.1f MiB", float64(readBytes)/mib)
		return
	}
	p.show("Reading: %.1f of %.1f MiB", float64(readBytes)/mib, float64(totalBytes)/mib)
}

func (p *Progress) fetching(step string, done float64) { p.show("%s (%.0f%%)", step, 100*done) }

func (p *Progress) ingesting(reached time.Time, sent, total int) {
	p.show("Ingesting: %s (%d%%)", reached.UTC().Format(time.RFC3339), 100*sent/total)
}

func (p *Progress) analyzing(reached time.Time, elapsed time.Duration) {
	p.show("Analyzing: %s (%v elapsed)", reached.UTC().Format(time.RFC3339), elapsed.Truncate(time.Second))
}

func (p *Progress) show(format string, args ...any) {
	if p == nil || time.Since(p.drawn) < redrawInterval {
		return
	}

	fmt.Fprint(p.out, eraseLine+fmt.Sprintf(format, args...))
	p.drawn = time.Now()
}

func (p *Progress) clear() {
	if p == nil || p.drawn.IsZero() {
		return
	}

	fmt.Fprint(p.out, eraseLine)
	p.drawn = time.Time{}
}
