//go:build !linux

package guest

import "os/exec"

// isolate does nothing: Prepare refuses systems other than Linux.
func isolate(*exec.Cmd) {}

func background(fn func()) { fn() }

func foreground(int) {}
