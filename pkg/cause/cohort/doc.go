// Package cohort answers the fourth question of a diagnosis: which requests are harmed?
//
// It compares the attributes of the harmed and the unharmed sampled requests of the most harmed entry, and
// names the value to which the harm is confined. It also finds a feature flag variant that began with the
// harm. The harm, the owner and the mechanism stay as they are. All functions are deterministic and safe for
// concurrent use.
//
// The attributes of harmed and unharmed requests are compared at a false discovery rate of 0.1%. A value is
// the cohort if it has 80% of the harm and at most 80% of the requests, and is harmed five times as often as
// the others. Each side needs eight sampled requests. Values that were always slow, or that result from the
// failure, do not count. A new flag variant that is the cohort is an implicated change.
//
// It reads at most 256 attributes per trace, of at most 128 bytes. It omits statuses, errors, credentials and
// the attributes of outgoing calls.
package cohort
