// Package transport carries the Raft traffic and control RPCs of all Raft groups over one port.
package transport
