// Package supervisor runs and connects the processes of a node. The supervisor starts the program
// again in its other three roles (speaker, director and checker), keeps the sockets between them,
// and restarts processes that die. The package does not know what the roles do.
//
// The supervisor holds both ends of every socket pair. So the death of a process does not close the connection of its
// peer. The dead process's successor inherits the same descriptor and sends a hello.
package supervisor
