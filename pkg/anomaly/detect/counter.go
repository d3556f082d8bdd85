package detect

const (
	// counterEvidence is the number of increases after which a series is treated as a counter.
	counterEvidence = 32
	// A decrease that is not a reset cancels counterEvidence increases. After maxDecreases of them,
	// a series that is not a counter never becomes one.
	maxDecreases = 2
)

// counter infers whether a series is cumulative: it only increases, apart from resets.
type counter struct {
	previous             float64
	increases, decreases int32
	active               bool
}

// add returns the increase since the previous value, which is negative at a reset.
func (c *counter) add(value float64) float64 {
	increase := value - c.previous
	switch {
	case increase > 0:
		c.increases = min(c.increases+1, 3*counterEvidence)
	case increase < 0 && !c.active:
		c.increases, c.decreases = 0, min(c.decreases+1, maxDecreases)
	case increase < 0 && value > c.previous/4:
		c.increases = max(c.increases-2*counterEvidence, 0)
		c.decreases = min(c.decreases+1, maxDecreases)
	}
	c.previous = value
	c.active = c.increases >= counterEvidence && (c.active || c.decreases < maxDecreases)
	return increase
}
