package testenv

import "syscall"

// ExitWithParent returns process attributes that kill a child when the test process dies.
func ExitWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
