package fanout

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/internal/ctxtime"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// reconnectInterval is the time between attempts to open a stream to a peer.
const reconnectInterval = time.Second

// StreamFunc reads a stream of one peer until it fails or ctx is done. It calls established once
// the peer has responded. It is called concurrently for different peers.
type StreamFunc func(ctx context.Context, client assemblyv1.PeerServiceClient, established func()) error

// Streams keeps one stream open to each peer. It is not safe for concurrent use.
type Streams struct {
	peers   *Peers
	read    StreamFunc
	streams map[*peer]*peerStream
	running sync.WaitGroup
}

type peerStream struct {
	cancel      context.CancelFunc
	established atomic.Bool
}

// NewStreams returns a Streams that must be closed after use. Update opens the streams.
func NewStreams(p *Peers, read StreamFunc) *Streams {
	return &Streams{peers: p, read: read, streams: make(map[*peer]*peerStream)}
}

// Update closes the streams of former peers and opens streams to new ones, for which it waits up to
// QueryTimeout. The streams use ctx. It returns the addresses of the peers without an established
// stream.
func (s *Streams) Update(ctx context.Context) (missing []string) {
	others := s.peers.others()
	for o, stream := range s.streams {
		if !slices.Contains(others, o) {
			stream.cancel()
			delete(s.streams, o)
		}
	}

	var attempts []context.Context
	for _, o := range others {
		if s.streams[o] == nil {
			attempts = append(attempts, s.start(ctx, o))
		}
	}

	for _, attempt := range attempts {
		<-attempt.Done()
	}

	// An attempt may have identified an address as that of the local replica.
	for _, o := range s.peers.others() {
		if stream := s.streams[o]; stream == nil || !stream.established.Load() {
			missing = append(missing, o.address)
		}
	}
	return missing
}

// start keeps a stream to a peer open. The returned context is done when the first attempt has
// succeeded, failed or taken QueryTimeout.
func (s *Streams) start(ctx context.Context, o *peer) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	stream := &peerStream{cancel: cancel}
	s.streams[o] = stream

	attempt, endAttempt := context.WithTimeout(ctx, QueryTimeout)
	established := func() {
		stream.established.Store(true)
		endAttempt()
	}

	s.running.Go(func() {
		defer endAttempt()

		for range ctxtime.TicksFromNow(ctx, reconnectInterval) {
			err := s.readPeer(ctx, o, established)
			stream.established.Store(false)
			endAttempt()
			s.peers.report(ctx, o, err)
		}
	})
	return attempt
}

// readPeer reads one stream, unless o is the local replica or a second address of another peer.
func (s *Streams) readPeer(ctx context.Context, o *peer, established func()) error {
	resp, err := o.client.Identify(ctx, new(assemblyv1.IdentifyRequest))
	if err != nil {
		return err
	}

	s.peers.identify(o, resp.GetNode())
	if !slices.Contains(s.peers.others(), o) {
		return nil
	}
	return s.read(ctx, o.client, established)
}

// Close cancels the streams and waits until their functions have returned.
func (s *Streams) Close() {
	for _, stream := range s.streams {
		stream.cancel()
	}
	s.running.Wait()
}
