// Package browser tests the status page in Chromium: against a real pair, against a pair with real servers in a test
// VM, and against a mock for what's hard to cause. All its tests are long.
//
// If HALDIR_SCREENSHOTS names a directory, the tests save pictures there, in light and dark mode and on a phone.
package browser
