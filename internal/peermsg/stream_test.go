package peermsg

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/secret"
)

// Directors accept each other if the first key of each is one of the other's keys.
func TestBothSidesProveTheKey(t *testing.T) {
	old := secret.Key{ID: 1, Secret: "old"}
	next := secret.Key{ID: 2, Secret: "next"}
	other := secret.Key{ID: 1, Secret: "other"}
	tests := map[string]struct {
		client, server []secret.Key
		want           string
	}{
		"the same key":                {[]secret.Key{old}, []secret.Key{old}, ""},
		"the client has a new key":    {[]secret.Key{next, old}, []secret.Key{old, next}, ""},
		"the server has a stranger's": {[]secret.Key{old}, []secret.Key{other}, "different pair key"},
		"the client has an old one":   {[]secret.Key{old, next}, []secret.Key{next}, "bad certificate"},
		"the client has none":         {nil, []secret.Key{old}, "certificate required"},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			server, err := TLS(c.server)
			if err != nil {
				t.Fatal(err)
			}
			client := &tls.Config{InsecureSkipVerify: true}
			if c.client != nil {
				if client, err = TLS(c.client); err != nil {
					t.Fatal(err)
				}
			}
			read := make(chan string, 1)
			go func() {
				conn, err := tls.NewListener(listener, server).Accept()
				if err != nil {
					read <- err.Error()
					return
				}
				defer conn.Close()
				text, _ := io.ReadAll(conn)
				read <- string(text)
			}()
			wantDelivery := c.want == ""
			conn, err := tls.Dial("tcp", listener.Addr().String(), client)
			if err == nil {
				defer conn.Close()
				if wantDelivery { // unread data would make the server reset the connection
					_, err = io.WriteString(conn, "hello")
				}
			}
			if err == nil {
				err = conn.CloseWrite()
			}
			if err == nil {
				_, err = io.ReadAll(conn) // a server refuses a client only after the handshake
			}
			text := <-read
			delivered := err == nil && text == "hello"
			refused := err != nil && strings.Contains(err.Error(), c.want) && text == ""
			if wantDelivery && !delivered {
				t.Errorf("the client gets %v, and the server %q, want the text delivered", err, text)
			}
			if !wantDelivery && !refused {
				t.Errorf("the client gets %v, and the server %q, want %q", err, text, c.want)
			}
		})
	}
}
