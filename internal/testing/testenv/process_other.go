//go:build !linux

package testenv

import "syscall"

// ExitWithParent returns nil, because only Linux can kill a child when its parent dies.
func ExitWithParent() *syscall.SysProcAttr { return nil }
