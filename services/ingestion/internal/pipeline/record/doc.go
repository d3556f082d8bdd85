// Package record represents requests of all signals uniformly, so that pipeline stages can be
// generic:
//
//	request ─ resources ─ scopes ─ spans or log records
//	                            └─ metrics ─ data points
//
// The leaves are items and their ancestors are groups. Both remain encoded, and [Splice] edits
// individual fields. The byte slices of a [Batch] are replaced but never modified, so they can be
// shared.
//
// Parse and Append preserve item order and unknown fields. Append omits groups without items, and
// writes a valid request if the items and groups are valid.
package record
