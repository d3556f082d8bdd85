// Package budget computes sampling thresholds that keep the policies sharing a budget at its
// cluster-wide target.
//
//	node reports ──► rate per key ──► weighted max-min allocation ──► thresholds
//
// A budget is divided among policies by weight, and within a policy among keys by the logarithm of
// their traffic, as in Honeycomb's dynsampler. Unused allocations are redistributed, so rare keys
// are kept in full. See Bertsekas and Gallager, "Data Networks", 1992, section 6.5.2.
//
// Adjusted counts remain unbiased because a threshold depends only on earlier reports, never on the
// randomness of the traces it is applied to. Reports count matching traces before sampling, so the
// only feedback is the slow repayment of overspend.
//
// The package does no I/O and reads no clock. Its types are not safe for concurrent use.
package budget
