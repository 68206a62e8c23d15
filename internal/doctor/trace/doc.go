// Package trace shows the path of a packet from a client to a real server and back: the
// director, the service, the real server and why it is chosen, and the packet's addresses
// at each hop.
//
// Predict is a pure function of the facts about this host, and lists what it cannot know.
// Capture records the real packets on the interfaces.
package trace
