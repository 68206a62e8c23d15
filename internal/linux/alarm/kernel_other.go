//go:build !linux

package alarm

// Kernel returns a timer of the Go runtime, because only Linux has a timerfd.
func Kernel() Timer { return Runtime() }
