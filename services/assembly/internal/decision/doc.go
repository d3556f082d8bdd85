// Package decision evaluates tail sampling policies and proposes the outcomes to the sampling
// service, where the first decision on a trace wins. During long outages it decides provisionally.
package decision
