// Package drain mines log templates, in which variable parts are replaced by <*>.
//
// It implements Drain (He et al., "Drain: An Online Log Parsing Approach with Fixed Depth Tree",
// ICWS 2017): a line is masked, routed to a leaf by its token count and one key token, and either
// joins the most similar template there or starts a new one. It differs from the paper as follows:
//   - Punctuation also ends tokens, so `user=bob,role=admin` is four tokens.
//   - Values are masked by allocation-free scanners rather than regular expressions.
//   - The key token is the first one that contains no value.
//   - Wildcards do not affect similarity, and a template keeps at least two fifths of its original
//     constants, so it cannot generalize to match everything.
//   - The number of templates is bounded. The least used is evicted and its count moves to Other,
//     so counts always sum to the lines seen.
//
// A template's ID derives from its service and initial text and is stable as it generalizes. A line
// keeps matching its template while that exists. The package reads no clock and does no I/O.
package drain
