// Package importer turns the sampling configuration of other products into a policy set, with a report that says of every
// setting what became of it.
//
//	Collector   processor tail_sampling of OpenTelemetry's Collector: alone or in the whole configuration
//	Refinery    Honeycomb's rules file, of version 2 and of the one before
//
// What is translated keeps the same traces, up to chance. What is approximated says how it differs. A policy of which a part
// cannot be said is left out as a whole, since without that part it would keep or drop other traces than was meant.
package importer
