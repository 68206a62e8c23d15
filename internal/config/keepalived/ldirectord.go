package keepalived

import (
	"errors"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

var errLdirectord = errors.New("this is an ldirectord config, which haldir can't import. " +
	"Import the table that ldirectord has loaded instead: on the active director, " +
	"run `ipvsadm-save -n | haldir import ipvsadm`, then add the health checks as docs/scripts.md describes")

var ldirectordService = lazyregexp.New(`^\s*virtual6?\s*=`)

// isLdirectordService reports whether a line starts a service in an ldirectord.cf.
func isLdirectordService(line string) bool { return ldirectordService().MatchString(line) }
