package membudget

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// QueryStatus converts the errors that RunQuery adds to gRPC status errors. It returns others unchanged.
func QueryStatus(err error) error {
	switch {
	case errors.Is(err, ErrQueryTooLarge):
		return status.Error(codes.ResourceExhausted, err.Error())
	case errors.Is(err, ErrQueriesBusy):
		return status.Error(codes.Unavailable, err.Error())
	case errors.Is(err, context.Canceled):
		return status.FromContextError(err).Err()
	}
	return err
}
