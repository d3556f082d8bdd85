package raftgroup

import (
	"context"
	"net"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/pkg/security/certificate"
)

// Host provides the network and storage of a voter. Tests substitute simulated implementations.
type Host struct {
	Listen func(address string) (net.Listener, error)
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	FS     vfs.FS
	// SegmentBytes is passed to raftlog.Options.
	SegmentBytes int64
	// OpenSnapshots opens the snapshot store in a replica's directory.
	OpenSnapshots func(dir string, log hclog.Logger) (raft.SnapshotStore, error)
}

// LocalHost returns a Host that uses the operating system and the TLS settings of peers.
func LocalHost(peers *certificate.PeerTLS) Host {
	return Host{
		Listen: peers.Listen, Dial: peers.Dial, FS: vfs.Default, OpenSnapshots: openSnapshots,
	}
}
