package membudget

const (
	// maxSmallBufferBytes is the capacity up to which a buffer is always kept.
	maxSmallBufferBytes = 1 << 20
	// maxSparseUses keeps the buffer of a fluctuating load from being allocated repeatedly.
	maxSparseUses = 16
)

// Trimmer tells the owner of a reused buffer when to release it, so that a burst does not determine its
// size forever. The zero value is ready to use. It is not safe for concurrent use.
type Trimmer struct{ sparseUses int }

// ShouldRelease records one use of buffer, which filled it to its length. It reports whether the last
// uses all needed less than a quarter of the capacity.
func (t *Trimmer) ShouldRelease(buffer []byte) bool {
	if cap(buffer) <= maxSmallBufferBytes || len(buffer) >= cap(buffer)/4 {
		t.sparseUses = 0
		return false
	}

	t.sparseUses++
	return t.sparseUses >= maxSparseUses
}
