//go:build unix

package minikafka

import "syscall"

// ownGroup keeps a signal to the test's process group from ending the program before it has deleted its folder.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
