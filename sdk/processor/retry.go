package processor

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"time"
)

// Bounds on the exponential backoff ceiling.
const (
	initialBackoff = 100 * time.Millisecond
	maxBackoff     = 5 * time.Second
)

// retryConnectionErrors retries export until ctx is done. The OTLP/gRPC exporter does this itself,
// but the OTLP/HTTP exporter fails when a connection is refused.
func retryConnectionErrors(ctx context.Context, export func() error) error {
	for ceiling := initialBackoff; ; ceiling = min(2*ceiling, maxBackoff) {
		err := export()
		if err == nil || !isConnectionError(err) {
			return err
		}
		// Full jitter (Brooker, "Exponential Backoff And Jitter", 2015) with a nonzero minimum.
		timer := time.NewTimer(initialBackoff/10 + rand.N(ceiling))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return err
		}
	}
}

// isConnectionError reports whether the connection failed. The batch may still have arrived, in
// which case the receiver recognizes the retry by its sequence numbers.
func isConnectionError(err error) bool {
	var opErr *net.OpError
	return errors.As(err, &opErr) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
