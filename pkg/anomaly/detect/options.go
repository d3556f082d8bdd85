package detect

// tuning configures a detector.
type tuning struct {
	Threshold   float64 // Stouffer sum that opens an anomaly, in standard deviations
	Window      int     // maximum points in the baseline
	MinBaseline int     // points required before evaluation starts
	Guard       int     // delay, in points, before a point joins the baseline
	Alpha       float64 // weight of the latest point in the EWMA
	CloseAfter  int     // consecutive normal points that close an anomaly
	AcceptAfter int     // anomalous points after which they become the new baseline
}
