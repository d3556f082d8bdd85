// Package drain mines log templates, in which variable parts are replaced by <*>.
//
// It extends Drain (He et al., "Drain: An Online Log Parsing Approach with Fixed Depth Tree", ICWS
// 2017). A line passes through up to three stages:
//
//  1. The scanner masks values by type: numbers, IDs, addresses, paths, dates, quoted strings, lists,
//     SQL, the values of JSON and key=value fields, and stack frames. The result is the line's form.
//     A recently seen form is resolved by a cache, without allocating.
//  2. The form is divided into constant words and gaps, and looked up in a fixed-depth tree by word
//     count and first word. Unlike in Drain, a wildcard can match any number of words.
//  3. A line without a match is aligned with the templates above a similarity threshold. Where Drain
//     would merge at once, differing words become a wildcard only after several variants have been
//     seen in their place. The number depends on the words and their context, so user names merge
//     while "cache hit" and "cache miss" stay separate.
//
// A template's ID derives from its service and first form and does not change as it generalizes. The
// IDs of merged templates become aliases. The number of templates is bounded: the least used is
// evicted and its count moves to Other, so counts always sum to the lines seen. The package reads no
// clock and does no I/O.
package drain
