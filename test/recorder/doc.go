// Package recorder plays stories with the program of a release, and records its files and messages for the directories
// testdata/releases. The tests that read them describe the stories, in internal/daemon/director/releases_test.go.
//
// test/scripts/record-release runs it in a test VM. It has the form of a test, because package testsite needs one.
// The build tag machines keeps the stories out of make test and make test-all.
//
// The recorder selects files and messages, but never encodes them: each recorded byte comes from the release.
package recorder
