package setup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Contact is the node that has issued a token. Both ends prove that they have the token before anything is sent.
type Contact struct {
	host      string
	tls       *tls.Config
	applicant api.Applicant
}

// NewContact prepares the requests of this host, which is called name, to the node with this address or host name.
func NewContact(host string, token secret.Token, name string) (*Contact, error) {
	if _, _, err := net.SplitHostPort(host); err == nil {
		return nil, fmt.Errorf("%s includes a port: leave it out, because nodes always use port %d", host, peermsg.Port)
	}
	addresses, err := load.HostAddresses()
	if err != nil {
		return nil, err
	}
	c := &Contact{host: strings.Trim(host, "[]"), applicant: api.Applicant{Name: name}}
	for _, a := range addresses {
		if a.Prefix.Addr().IsGlobalUnicast() {
			c.applicant.Addresses = append(c.applicant.Addresses, a.Prefix.Addr())
		}
	}
	c.tls, err = token.TLS()
	return c, err
}

// Join fetches this host's files.
func (c *Contact) Join(ctx context.Context) (api.Welcome, error) {
	welcome, err := api.NewPartner(c.host, "", c.dial).Join(ctx, c.applicant)
	if failure, ok := errors.AsType[dialError](err); ok {
		return welcome, failure
	}
	if err != nil && !errors.Is(err, api.ErrInvalid) {
		err = fmt.Errorf("%w%s", err, phrase.Remedy("repeat this command, because the token still works"))
	}
	return welcome, err
}

// Joined tells the node that the token has done its job.
func (c *Contact) Joined(ctx context.Context) error {
	return api.NewPartner(c.host, "", c.dial).Joined(ctx, c.applicant)
}

// dialError is a complete explanation. It hides its cause, which api.Client would take for that of a local socket.
type dialError string

func (e dialError) Error() string { return string(e) }

func (c *Contact) dial(ctx context.Context) (net.Conn, error) {
	const timeout = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(c.host, strconv.Itoa(peermsg.Port)))
	if failure, ok := errors.AsType[*net.OpError](err); ok {
		err = failure.Err
	}
	if err != nil {
		return nil, dialError(fmt.Sprintf("can't reach TCP port %d on %s: %v%s", peermsg.Port, c.host, err,
			phrase.Remedy("check that haldir is running there, and that its firewall accepts that port from this host")))
	}

	secured := tls.Client(conn, c.tls)
	if err = secured.HandshakeContext(ctx); err == nil {
		return secured, nil
	}
	_ = conn.Close()
	alert, ok := errors.AsType[*net.OpError](err)
	if (ok && alert.Op == "remote error") || errors.Is(err, secret.ErrOtherKey) {
		return nil, dialError(fmt.Sprintf("%s doesn't know this token: it's mistyped, expired or revoked%s",
			c.host, phrase.Remedy("run haldir token there with this node's name or this real server's address")))
	}
	return nil, dialError(fmt.Sprintf("the connection to %s broke off: %v%s",
		c.host, err, phrase.Remedy("repeat this command, because the token still works")))
}
