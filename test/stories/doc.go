// Package stories tests whole clusters from end to end. It contains only tests. Each builds a cluster with package lab,
// runs the real haldir binary in it, causes faults, and checks what the clients notice.
package stories
