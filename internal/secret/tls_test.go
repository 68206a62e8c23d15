package secret

import (
	"crypto/tls"
	"net"
	"testing"
)

// handshake returns the error that each end of a connection gets.
func handshake(t *testing.T, client, server *tls.Config) (clientErr, serverErr error) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	served := make(chan error, 1)
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			err = tls.Server(conn, server).HandshakeContext(t.Context())
			_ = conn.Close()
		}
		served <- err
	}()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	clientErr = tls.Client(conn, client).HandshakeContext(t.Context())
	return clientErr, <-served
}

func TestBothEndsProveTheKeyOverTLS13(t *testing.T) {
	with := func(secret Text) *tls.Config {
		config, err := TLS("a test", Key{Secret: secret})
		if err != nil {
			t.Fatal(err)
		}
		return config
	}
	ours := with("our key")
	stranger := with("another key")
	stranger.VerifyConnection = nil
	anonymous := &tls.Config{InsecureSkipVerify: true}
	old := with("our key")
	old.MinVersion = tls.VersionTLS12
	old.MaxVersion = tls.VersionTLS12

	if clientErr, serverErr := handshake(t, ours, ours); clientErr != nil || serverErr != nil {
		t.Errorf("with the same key: %v, %v", clientErr, serverErr)
	}
	if clientErr, _ := handshake(t, ours, stranger); clientErr == nil {
		t.Error("the client accepts a server with another key")
	}
	for name, client := range map[string]*tls.Config{"another key": stranger, "no key": anonymous, "TLS 1.2": old} {
		if _, serverErr := handshake(t, client, ours); serverErr == nil {
			t.Errorf("the server accepts a client with %s", name)
		}
	}
}
