package detect

// Learning says what the profile may learn from the telemetry of a service.
type Learning uint8

// The values of Learning, from the most to the least restrictive.
const (
	LearnNothing Learning = iota
	// LearnNoFailures adopts the latency and the traffic, but keeps the shares of failures and the usual error logs from growing.
	LearnNoFailures
	LearnAll
)

// CanBecomeUsual reports whether harm of this kind is taken as intended once it has lasted for a Day. Failures never are.
func (k Kind) CanBecomeUsual() bool {
	switch k {
	case Slow, Missing, MoreCalls, SkippedCall, LostContext, LostTelemetry, HighCPU, HighMemory:
		return true
	default:
		return false
	}
}

// allows reports whether harm of a kind may become more usual.
func (l Learning) allows(k Kind) bool {
	return l == LearnAll || l == LearnNoFailures && k.CanBecomeUsual()
}
