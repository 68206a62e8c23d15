package healthcheck

import (
	"context"
	"slices"
)

// TLSHandshake is the type "tls". It passes if the server completes a TLS handshake with a valid certificate.
type TLSHandshake struct {
	TLS
	// ALPN lists application protocols in the order of preference. The server must choose one of them,
	// unless the list is empty.
	ALPN []string `json:"alpn,omitempty"`
}

func (s TLSHandshake) checker() (Checker, error) {
	client, err := s.TLS.client("", s.ALPN...)
	if err != nil {
		return nil, err
	}
	return client.overTLS(func(_ context.Context, _ Target, conn *session) Result {
		if len(s.ALPN) > 0 {
			chosen := conn.secure.ConnectionState().NegotiatedProtocol
			if !slices.Contains(s.ALPN, chosen) {
				return failure(ReasonUnexpected, "the server chose no application protocol")
			}
		}
		return Result{Outcome: Pass, Reason: ReasonConnected}
	}), nil
}
