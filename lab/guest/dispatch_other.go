//go:build !linux

package guest

// Dispatch returns false, because VMs run only Linux.
func Dispatch() (status int, ok bool) { return 0, false }
