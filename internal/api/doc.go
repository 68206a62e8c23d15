// Package api implements the API of a running node: its versioned JSON types, the server on a Unix
// socket, and the client that the commands use. A Backend provides the answers.
package api
