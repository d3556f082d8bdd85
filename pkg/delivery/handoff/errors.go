package handoff

import (
	"errors"
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v5"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ErrPermanent marks an error that retrying cannot fix; see Permanent.
var ErrPermanent = errors.New("batch permanently rejected")

// ErrStopped is returned by Push after the consumer has shut down.
var ErrStopped = errors.New("handoff has stopped")

// Permanent wraps err with ErrPermanent.
func Permanent(err error) error { return fmt.Errorf("%w: %w", ErrPermanent, err) }

// IsPermanent reports whether err wraps ErrPermanent or has the gRPC code InvalidArgument.
func IsPermanent(err error) bool {
	return errors.Is(err, ErrPermanent) || status.Code(err) == codes.InvalidArgument
}

func newBackoff() *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: 50 * time.Millisecond, Multiplier: 2, RandomizationFactor: 0.5, MaxInterval: 5 * time.Second,
	}
}
