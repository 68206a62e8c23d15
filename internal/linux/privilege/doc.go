// Package privilege checks whether this process may change the network of its host.
package privilege
