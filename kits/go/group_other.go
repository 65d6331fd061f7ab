//go:build !unix

package minikafka

import "syscall"

// The program runs only on Unix, but tests on other systems can attach to one in a container.
func ownGroup() *syscall.SysProcAttr { return nil }
