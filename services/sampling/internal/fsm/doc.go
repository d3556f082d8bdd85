// Package fsm adapts the decision and document state machines to hashicorp/raft and gives concurrent
// readers and watchers access to them.
package fsm
