// Package follow turns the updates of the alert loops into incidents and their messages.
//
// One goroutine reads the updates of each tenant in order. For each update it groups the new alerts (group.go), explains
// the incidents that need it (explain.go), and adds the messages that are due (batch.go). The position of a tenant is stored
// in one transaction with its incidents, so a crash neither loses nor repeats a message. All decisions use event time, so a
// live run sends the messages of its replay.
//
// An explanation compares the facts of up to 5 minutes, and opens 16 traces for examples. For a cohort, added
// load or a Kubernetes edit, it opens 360. An incident is explained when it opens and when it gains a kind of
// harm, a notice at most five times. One that pages is also explained after intervals that double from 30 s,
// five times in all, after a reported change, and when it resolves. Its cause no longer changes once a user
// or a plan has acted on it.
//
// Tenants take turns, with at most 10 minutes of telemetry in each.
package follow
