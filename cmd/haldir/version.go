package main

import (
	"runtime/debug"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// versionName is the number of this version. scripts/dist reads it from haldir --version. The linker replaces it in a
// build with make VERSION=NAME.
var versionName = "0.14.0"

// release returns the version of this program, and its commit if that is known.
func release() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return versionName + phrase.IfSet(" %s", commitOf(info))
	}
	return versionName
}

// pseudoVersion matches the version that Go gives to a commit without a tag, and finds the commit in it.
var pseudoVersion = lazyregexp.New(`[-.]\d{14}-([0-9a-f]{12})$`)

// commitOf returns the commit from which a program was built, or an empty string if that is unknown.
func commitOf(info *debug.BuildInfo) string {
	const digits = 12 // as in a pseudo-version
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= digits {
			return s.Value[:digits]
		}
	}
	match := pseudoVersion().FindStringSubmatch(info.Main.Version)
	if match != nil { // go install MODULE@COMMIT
		return match[1]
	}
	return ""
}
