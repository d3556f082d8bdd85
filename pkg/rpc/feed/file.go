package feed

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"google.golang.org/protobuf/proto"

	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// Save writes the feed to a file for Restore. Call it after the last Publish.
func (f *Feed) Save(path string) error {
	data, err := proto.Marshal(f.Read(Position{}).encode())
	if err != nil {
		return fmt.Errorf("encode change feed: %w", err)
	}

	// A truncated file could still be decoded, and would reuse offsets.
	temporary := path + ".tmp"
	file, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("save change feed: %w", err)
	}

	_, err = file.Write(data)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("save change feed: %w", errors.Join(err, os.Remove(temporary)))
	}
	return os.Rename(temporary, path)
}

// Restore continues the epoch that Save wrote, if the file exists. Call it before the first Publish.
// It removes the file, so that a crash ends the epoch. After an error, f is unchanged.
func (f *Feed) Restore(path string) error {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := errors.Join(err, os.Remove(path)); err != nil {
		return fmt.Errorf("restore change feed: %w", err)
	}

	saved := new(gatewayv1.ReadFeedResponse)
	if err := proto.Unmarshal(data, saved); err != nil || saved.GetEpoch() == 0 {
		return fmt.Errorf("restore change feed: %s is damaged", path)
	}

	f.mergeEncoded(saved)
	return nil
}
