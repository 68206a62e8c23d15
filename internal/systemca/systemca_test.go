package systemca

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
)

func TestOnlyTheDaemonGetsAdviceAndOnlyForAMissingCA(t *testing.T) {
	tests := map[string]struct {
		err  error
		want bool
	}{
		"unknown CA":     {fmt.Errorf("handshake: %w", x509.UnknownAuthorityError{}), true},
		"unreadable CAs": {x509.SystemRootsError{}, true},
		"expired":        {x509.CertificateInvalidError{Reason: x509.Expired}, false},
		"wrong name":     {x509.HostnameError{}, false},
	}
	for name, test := range tests {
		if got := Advice(InDaemon(t.Context()), test.err); strings.Contains(got, "haldir upgrade") != test.want {
			t.Errorf("%s: the daemon gets the advice %q", name, got)
		}
		if got := Advice(t.Context(), test.err); got != "" {
			t.Errorf("%s: a command gets the advice %q", name, got)
		}
	}
}
