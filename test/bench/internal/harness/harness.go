package harness

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/triflow/triflow/internal/testing/loopback"
)

// ReadyTimeout limits how long a process may take to start or respond.
const ReadyTimeout = time.Minute

// DrainTimeout limits how long the spans of a load may take to be decided and stored.
const DrainTimeout = 10 * time.Minute

// FreeAddress returns an unused loopback address, for listeners whose port is not logged.
func FreeAddress() (string, error) {
	ports, err := loopback.Ports(1)
	if err != nil {
		return "", err
	}
	return "127.0.0.1:" + ports[0], nil
}

// DirSize returns the total size of the files under dir, which may change concurrently.
func DirSize(dir string) (total int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return ignoreNotExist(err)
		}

		info, err := d.Info()
		if err == nil {
			total += info.Size()
		}
		return ignoreNotExist(err)
	})
	return total, err
}

func ignoreNotExist(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
