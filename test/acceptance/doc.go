// Package acceptance plays every recipe of the manual through every event in the life of a pair, with real clients. It
// contains only tests. A recipe is a row of the table, an event is a column, and package judge has the rules for all
// cells. See docs/development/reliability.md.
package acceptance
