// Package capability reads and limits the Linux capabilities of the calling thread. A process that the thread starts
// inherits the limits. They cannot be undone, so use a thread of package osthread.
package capability
