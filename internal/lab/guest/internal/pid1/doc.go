// Package pid1 implements the VM's init process, which mounts file systems, loads modules, runs the steps that the host
// sends, and reports their results. It must run only in the VM.
package pid1
