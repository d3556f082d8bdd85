package sampling

import (
	"context"
	"net"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/pkg/security/certificate"
)

// host is the machine that a voter runs on. A test may be one.
type host struct {
	listen func(address string) (net.Listener, error)
	dial   func(ctx context.Context, address string) (net.Conn, error)
	disk   vfs.FS
	// segmentBytes is as in raftlog.Options.
	segmentBytes int64
	// snapshots opens the snapshots of a log in its folder.
	snapshots func(dir string, log hclog.Logger) (raft.SnapshotStore, error)
}

// thisHost is this machine, where voters talk to each other as peers has it.
func thisHost(peers *certificate.Peers) host {
	return host{
		listen: peers.Listen, dial: peers.Dial, disk: vfs.Default, snapshots: openSnapshots,
	}
}
