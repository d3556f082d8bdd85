// Package atomicfile replaces small state files atomically.
package atomicfile

import (
	"errors"
	"os"
)

// Write replaces the named file. After a crash it has either the old or the new contents.
func Write(name string, text []byte) error {
	f, err := os.OpenFile(name+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(name+".new", name)
}
