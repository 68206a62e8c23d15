// Package examples tests the packaged examples, and commands of the manual, with the real programs that they are
// written for. It contains only tests. They take each file and command from the repository as it stands, and run it
// on a machine with the usual paths.
package examples
