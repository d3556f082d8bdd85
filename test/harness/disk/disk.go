//go:build linux

package disk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
	"unsafe"
)

// Disk is an ext4 file system on a loop device. It is not safe for concurrent use.
type Disk struct {
	// Dir is the mount point.
	Dir   string
	image string
}

// New creates and mounts a file system of size bytes in the existing directory parent. It requires
// root and loop devices.
func New(parent string, size int64) (*Disk, error) {
	d := &Disk{Dir: filepath.Join(parent, "disk"), image: filepath.Join(parent, "image")}
	if err := errors.Join(os.Mkdir(d.Dir, 0o700), os.WriteFile(d.image, nil, 0o600), os.Truncate(d.image, size)); err != nil {
		return nil, fmt.Errorf("create disk: %w", err)
	}
	if err := run("mkfs.ext4", "-q", "-m", "0", d.image); err != nil {
		return nil, err
	}
	return d, d.mount()
}

// Close unmounts the file system. It retries while a recently killed process still has open files.
func (d *Disk) Close() error {
	for deadline := time.Now().Add(unmountTimeout); ; time.Sleep(unmountRetryInterval) {
		err := syscall.Unmount(d.Dir, 0)
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, syscall.EBUSY) || time.Now().After(deadline):
			return fmt.Errorf("unmount %s: %w", d.Dir, err)
		}
	}
}

const (
	unmountTimeout       = 10 * time.Second
	unmountRetryInterval = 10 * time.Millisecond
)

// ioctl(2) requests and shutdown flags from <uapi/linux/fs.h>.
const (
	shutdown   = 0x8004587d
	flushAll   = 0
	noLogFlush = 2
	freeze     = 0xc0045877
	thaw       = 0xc0045878
)

// CutPower simulates a power failure: unsynced data is lost and all further I/O fails. ext4 may
// report success for a concurrent fsync whose data is lost, so stop the process under test first or
// ignore its later acknowledgements.
func (d *Disk) CutPower() error {
	flag := uint32(noLogFlush)
	return d.ioctl(shutdown, unsafe.Pointer(&flag))
}

// FailIO flushes all written data and makes further I/O fail.
func (d *Disk) FailIO() error {
	flag := uint32(flushAll)
	return d.ioctl(shutdown, unsafe.Pointer(&flag))
}

// Remount recovers from CutPower or FailIO. No files may be open.
func (d *Disk) Remount() error {
	if err := d.Close(); err != nil {
		return err
	}

	// A mount namespace that another test has created keeps the failed file system alive, and mounting the same image would
	// return it again.
	fresh := d.image + ".copy"
	if err := run("cp", "--sparse=always", d.image, fresh); err != nil {
		return err
	}
	if err := os.Rename(fresh, d.image); err != nil {
		return fmt.Errorf("replace the image: %w", err)
	}

	return d.mount()
}

// Freeze blocks writes and syncs until Thaw is called.
func (d *Disk) Freeze() error { return d.ioctl(freeze, nil) }

// Thaw undoes Freeze.
func (d *Disk) Thaw() error { return d.ioctl(thaw, nil) }

// Fill allocates all remaining space.
func (d *Disk) Fill() error {
	f, err := os.OpenFile(d.ballast(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("fill disk: %w", err)
	}
	defer f.Close()
	var offset int64
	for step := int64(64 << 20); step > 0; {
		switch err := syscall.Fallocate(int(f.Fd()), 0, offset, step); {
		case err == nil:
			offset += step
		case errors.Is(err, syscall.ENOSPC):
			step /= 2
		case !errors.Is(err, syscall.EINTR):
			return fmt.Errorf("fill disk: %w", err)
		}
	}
	return nil
}

// Free releases the space allocated by Fill.
func (d *Disk) Free() error { return os.Remove(d.ballast()) }

func (d *Disk) ballast() string { return filepath.Join(d.Dir, "ballast") }

func (d *Disk) mount() error { return run("mount", "-o", "loop", d.image, d.Dir) }

func (d *Disk) ioctl(command uintptr, argument unsafe.Pointer) error {
	dir, err := os.Open(d.Dir)
	if err != nil {
		return fmt.Errorf("open mount point: %w", err)
	}
	defer dir.Close()
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, dir.Fd(), command, uintptr(argument)); errno != 0 {
		return fmt.Errorf("ioctl %#x: %w", command, errno)
	}
	return nil
}

func run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil { //nolint:noctx // mount and mkfs must not be interrupted
		return fmt.Errorf("%s %v: %w: %s", name, args, err, out)
	}
	return nil
}
