// Package trace implements "haldir trace", which shows how a packet travels from a client to a real server and back:
// which director receives it, which service it matches, which real server is chosen and why, and what its addresses are
// at each hop.
//
// [Predict] works the path out without sending anything. It's a pure function that repeats the kernel's IPVS decisions
// on the facts gathered from this host, and returns a [Journey] that also lists what this host can't know. The "target"
// is the VIP and port that the client connects to, and the "director" is the host that answers for that VIP.
//
// [Capture] implements --live, and reports the client's real packets as they cross this host's interfaces, even inside
// a tunnel. A BPF filter in the kernel does a rough selection by address, and [Watch] makes the exact one.
package trace
