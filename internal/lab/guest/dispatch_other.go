//go:build !linux

package guest

// Dispatch returns false, because the test VM runs only Linux.
func Dispatch() (status int, ok bool) { return 0, false }
