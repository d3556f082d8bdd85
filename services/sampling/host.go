package sampling

import (
	"context"
	"net"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/pkg/security/certificate"
)

// Host provides the network and storage of a voter. Tests substitute simulated implementations.
type host struct {
	listen func(address string) (net.Listener, error)
	dial   func(ctx context.Context, address string) (net.Conn, error)
	disk   vfs.FS
	// SegmentBytes is passed to raftlog.Options.
	segmentBytes int64
	// OpenSnapshots opens the snapshot store in a replica's directory.
	snapshots func(dir string, log hclog.Logger) (raft.SnapshotStore, error)
}

// LocalHost returns a Host that uses the operating system and the TLS settings of peers.
func thisHost(peers *certificate.Peers) host {
	return host{
		listen: peers.Listen, dial: peers.Dial, disk: vfs.Default, snapshots: openSnapshots,
	}
}
