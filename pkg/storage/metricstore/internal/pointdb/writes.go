package pointdb

const (
	// maxWriteInterval is the longest pause within a sequence of periodic writes.
	maxWriteInterval = 150_000
	// minWriteDuration distinguishes periodic writes from one upload that takes several writes.
	minWriteDuration = 10_000
)

// Writes describes when a series was written since Open, in wall-clock milliseconds.
type Writes struct {
	// Last is the time of the last write, or zero.
	Last            int64
	first           int64 // start of the current sequence of writes
	pause, pauseEnd int64 // longest recent pause
}

func (w *Writes) add(now int64) {
	switch pause := now - w.Last; {
	case pause > maxWriteInterval:
		*w = Writes{first: now}
	case pause >= w.pause || now-w.pauseEnd > w.pause/2: // one export may take several writes
		w.pause, w.pauseEnd = max(pause, 1), now
	}

	w.Last = now
}

// Interval estimates the time between exports. It returns zero unless the writes are periodic.
func (w *Writes) Interval() int64 {
	if w.Last-w.first < minWriteDuration {
		return 0
	}
	return w.pause
}
