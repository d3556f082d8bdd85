package gateway

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/feed"
	"github.com/triflow/triflow/pkg/tenant"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

const (
	// bookmarkInterval keeps proxies from closing an idle stream, and lets clients detect a broken one.
	// It also bounds how long a stream outlasts its credential.
	bookmarkInterval = 5 * time.Second
	maxWatchedIDs    = 100
)

// Feeds has the change events of each kind of resource. All fields are required.
type Feeds struct{ Incidents, Remediations, Anomalies *feed.Feed }

// source is a feed and the kind of its events.
type source struct {
	kind gatewayv1.ChangeKind
	feed *feed.Feed
}

const sourceCount = 3

// sources returns the feeds in the order of a resume token.
func (f Feeds) sources() [sourceCount]source {
	return [sourceCount]source{
		{kind: gatewayv1.ChangeKind_CHANGE_KIND_INCIDENT, feed: f.Incidents},
		{kind: gatewayv1.ChangeKind_CHANGE_KIND_REMEDIATION, feed: f.Remediations},
		{kind: gatewayv1.ChangeKind_CHANGE_KIND_ANOMALY, feed: f.Anomalies},
	}
}

// resumeToken has a position in each source.
type resumeToken [sourceCount]feed.Position

func (t *resumeToken) encode() string {
	data, _ := binary.Append(nil, binary.BigEndian, t) // the type has a fixed size
	return base64.RawURLEncoding.EncodeToString(data)
}

func (t *resumeToken) decode(text string) error {
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(data) != binary.Size(t) {
		return errors.New("must be the resume_token of an event")
	}

	_, err = binary.Decode(data, binary.BigEndian, t)
	return err
}

// liveServer implements LiveService.
type liveServer struct {
	gatewayv1.UnimplementedLiveServiceServer
	feeds Feeds
}

// Watch sends the changes of the caller's tenant.
func (srv liveServer) Watch(req *gatewayv1.WatchRequest, stream grpc.ServerStreamingServer[gatewayv1.WatchResponse]) error {
	ctx := stream.Context()
	w := &watch{request: req, stream: stream, tenant: tenant.FromContext(ctx), sources: srv.feeds.sources()}
	if err := w.start(); err != nil {
		return err
	}

	bookmarks := time.NewTicker(bookmarkInterval)
	defer bookmarks.Stop()

	for {
		changed, err := w.sendNewEvents()
		if err != nil {
			return err
		}

		select {
		case <-changed[0]:
		case <-changed[1]:
		case <-changed[2]:
		case <-bookmarks.C:
			if err := w.send(gatewayv1.ChangeKind_CHANGE_KIND_BOOKMARK, ""); err != nil {
				return err
			}
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}

// watch is the state of one call of Watch.
type watch struct {
	request *gatewayv1.WatchRequest
	stream  grpc.ServerStreamingServer[gatewayv1.WatchResponse]
	tenant  string
	sources [sourceCount]source
	// positions follows the last event that was sent or skipped.
	positions resumeToken
}

// start validates the request, sets the positions and sends the first message.
func (w *watch) start() error {
	var violations rpc.Violations

	for _, kind := range w.request.GetKinds() {
		// RESYNC and BOOKMARK are valid, although every stream has them.
		if _, isKnown := gatewayv1.ChangeKind_name[int32(kind)]; !isKnown || kind == gatewayv1.ChangeKind_CHANGE_KIND_UNSPECIFIED {
			violations.Add("kinds", fmt.Sprintf("must be INCIDENT, REMEDIATION or ANOMALY, got %v", kind))
			break
		}
	}
	if n := len(w.request.GetIds()); n > maxWatchedIDs {
		violations.Add("ids", fmt.Sprintf("must have at most %d IDs, got %d", maxWatchedIDs, n))
	}

	isResumed := w.request.GetResumeToken() != ""
	if isResumed {
		violations.Check("resume_token", w.positions.decode(w.request.GetResumeToken()))
	}
	if err := violations.Err(); err != nil {
		return err
	}

	if isResumed {
		return w.send(gatewayv1.ChangeKind_CHANGE_KIND_BOOKMARK, "")
	}
	return w.resync()
}

// resync skips all past events, and tells the client to read the current state.
func (w *watch) resync() error {
	for i, s := range w.sources {
		w.positions[i] = s.feed.End()
	}
	return w.send(gatewayv1.ChangeKind_CHANGE_KIND_RESYNC, "")
}

// sendNewEvents sends the selected events after the positions. It returns channels that are closed
// when there may be more.
func (w *watch) sendNewEvents() (changed [sourceCount]<-chan struct{}, err error) {
	for i, s := range w.sources {
		batch := s.feed.Read(w.positions[i])
		changed[i] = batch.Changed

		switch {
		case !isSelected(w.request.GetKinds(), s.kind):
			w.positions[i] = batch.End()
		case batch.Lost:
			err = w.resync()
		default:
			err = w.sendEvents(i, batch.Events)
		}
		if err != nil {
			return changed, err
		}
	}
	return changed, nil
}

// sendEvents sends the selected events among the next events of the source with index i.
func (w *watch) sendEvents(i int, events []*gatewayv1.FeedEvent) error {
	for _, event := range events {
		w.positions[i] = w.positions[i].Add(1)
		if event.GetTenant() != w.tenant || !isSelected(w.request.GetIds(), event.GetId()) {
			continue
		}

		if err := w.send(w.sources[i].kind, event.GetId()); err != nil {
			return err
		}
	}
	return nil
}

func (w *watch) send(kind gatewayv1.ChangeKind, id string) error {
	return w.stream.Send(&gatewayv1.WatchResponse{Kind: kind, Id: id, ResumeToken: w.positions.encode()})
}

// isSelected reports whether a filter is empty or contains value.
func isSelected[T comparable](filter []T, value T) bool {
	return len(filter) == 0 || slices.Contains(filter, value)
}
