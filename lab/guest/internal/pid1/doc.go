// Package pid1 implements the guest's init process, which mounts file systems, loads modules, runs
// the steps that the host sends, and reports their results. It must run only in the guest.
package pid1
