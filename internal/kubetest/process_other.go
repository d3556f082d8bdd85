//go:build !linux

package kubetest

import (
	"syscall"
)

func exitWithParent() *syscall.SysProcAttr { return nil }
