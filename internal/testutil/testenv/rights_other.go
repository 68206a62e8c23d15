//go:build !linux

package testenv

import "errors"

// tryRights implements Rights.
func tryRights() error { return errors.New("only Linux has network namespaces") }
