// Package privilege checks whether this process may change the network of its host, or build hosts in namespaces.
package privilege
