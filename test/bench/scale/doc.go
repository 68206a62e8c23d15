// Package scalebench times haldir's everyday commands on several shapes of config, at one size and at ten times that
// size, and fails if a command grows much faster than the config. Run it with make bench-scale.
package scalebench
