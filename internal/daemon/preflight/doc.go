// Package preflight tries a configuration on this host before a director runs it: the features of the kernel, the other
// virtual routers on the network, the trackers and the health checks. It derives them from the desired state, as the
// director does.
package preflight
