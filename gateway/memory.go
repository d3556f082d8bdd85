package gateway

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/pkg/membudget"
)

// maxBlockedSeconds is how long a client may block the writes of a response whose memory is needed. It is a guess.
const maxBlockedSeconds = 10

// reserveResponses keeps the memory of each response reserved until next returns. It makes the writes of a response
// fail if the budget needs that memory and the client is slow.
func reserveResponses(memory *membudget.Budget, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A client that closes only its side of the connection cancels the request, and may still read.
		writeCtx, abort := context.WithCancel(context.WithoutCancel(r.Context()))
		defer abort()

		stop := abortWritesWhenDone(writeCtx, w)
		defer stop()

		writer := &reclaimableWriter{ResponseWriter: w, abort: abort}

		ctx, sent := memory.WithResponse(r.Context(), writer.reclaim)
		defer sent()

		next.ServeHTTP(writer, r.WithContext(ctx))
	})
}

// reclaimableWriter distinguishes a slow client from a busy server, which is slow to encode the response.
type reclaimableWriter struct {
	http.ResponseWriter
	abort          context.CancelFunc
	isWriting      atomic.Bool
	blockedSeconds int
}

// Write implements http.ResponseWriter.
func (w *reclaimableWriter) Write(b []byte) (int, error) {
	w.isWriting.Store(true)
	defer w.isWriting.Store(false)

	return w.ResponseWriter.Write(b)
}

// FlushError is the method that http.ResponseController uses to flush.
func (w *reclaimableWriter) FlushError() error {
	w.isWriting.Store(true)
	defer w.isWriting.Store(false)

	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Flush implements http.Flusher.
func (w *reclaimableWriter) Flush() { _ = w.FlushError() }

// Unwrap gives http.ResponseController access to the deadlines.
func (w *reclaimableWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// reclaim is called once per second while the memory of the response is needed.
func (w *reclaimableWriter) reclaim() {
	if w.isWriting.Load() {
		w.blockedSeconds++
	}
	if w.blockedSeconds >= maxBlockedSeconds {
		w.abort()
	}
}

// abortWritesWhenDone makes the writes to w fail once ctx is done. The handler must call stop before it returns.
func abortWritesWhenDone(ctx context.Context, w http.ResponseWriter) (stop func()) {
	aborted := make(chan struct{})
	keep := context.AfterFunc(ctx, func() {
		defer close(aborted)

		_ = http.NewResponseController(w).SetWriteDeadline(time.Unix(1, 0)) // net/http supports it
	})

	return func() {
		if !keep() {
			<-aborted // w must not be used after the handler has returned
		}
	}
}
