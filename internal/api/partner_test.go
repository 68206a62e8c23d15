package api

import (
	"context"
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
)

type echo struct{ Partner }

func (echo) Exchange(_ context.Context, theirs Exchange) (Exchange, error) { return theirs, nil }

// Machines without the key can connect, but they neither keep the other director out nor accumulate.
func TestStrangersDoNotBlockThePartner(t *testing.T) {
	config, err := peermsg.TLS([]secret.Key{{ID: 1, Secret: "the key of this pair"}})
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	tlsListener := tls.NewListener(listener, config)
	go func() { ended <- ServePartner(ctx, tlsListener, echo{}, nil, discardLogger()) }()
	var strangers []net.Conn
	for range 2 * maxClients {
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		strangers = append(strangers, conn)
	}
	client := NewPartner("lvs2", "", func(ctx context.Context) (net.Conn, error) {
		dialer := tls.Dialer{Config: config}
		return dialer.DialContext(ctx, "tcp", listener.Addr().String())
	})
	got, err := client.Exchange(t.Context(), Exchange{Node: "lvs2"})
	if err != nil || got.Node != "lvs2" {
		t.Errorf("the partner gets %+v, %v", got, err)
	}
	for _, conn := range strangers[:maxClients] { // the server has closed the oldest ones
		_ = conn.SetReadDeadline(time.Now().Add(10 * time.Second))
		_, err := conn.Read(make([]byte, 1))
		stillOpen := err == nil || isTimeout(err)
		if stillOpen {
			t.Fatalf("an old connection of a stranger is still open: %v", err)
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func isTimeout(err error) bool {
	timeout, ok := err.(net.Error)
	return ok && timeout.Timeout()
}
