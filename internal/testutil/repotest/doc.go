// Package repotest tests the rules of this repository, such as the direction of imports, the
// packages that may read the clock, run programs or make system calls, and the size of files.
package repotest
