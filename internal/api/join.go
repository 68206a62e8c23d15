package api

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
)

// TokenLife is how long a token for haldir join is valid.
const TokenLife = 15 * time.Minute

// TokenRequest asks for the tokens with which machines can join the pair.
type TokenRequest struct {
	// Machines lists nodes by name, and real servers by address or name.
	Machines []string `json:"machines"`
	// Ports are those that haldir init has opened on this node, which the nodes that join then open too.
	Ports Ports `json:"ports,omitzero"`
}

// Ports lists port numbers by protocol.
type Ports struct {
	TCP []uint16 `json:"tcp,omitempty"` // the TCP ports
	UDP []uint16 `json:"udp,omitempty"` // the UDP ports
}

// TokenResult is the answer to a TokenRequest.
type TokenResult struct {
	// Invitations has at most one entry for the real servers, followed by at most one for the nodes.
	Invitations []Invitation `json:"invitations"`
}

// Invitation is a token, with what you need to know to use it.
type Invitation struct {
	Address     string    `json:"address"`      // where the machines reach the node that has issued it
	Token       string    `json:"token"`        // the secret for haldir join
	Machines    []string  `json:"machines"`     // the node names or addresses that it works for, once each
	RealServers bool      `json:"real_servers"` // whether the machines are real servers, which don't get the pair key
	Until       time.Time `json:"until"`        // when it expires
}

// Applicant is a machine that wants to join, as it describes itself.
type Applicant struct {
	Name      string       `json:"name"`
	Addresses []netip.Addr `json:"addresses"`
}

// Welcome is what a machine needs to join.
type Welcome struct {
	From       string        `json:"from"` // the node that answers
	RealServer bool          `json:"real_server,omitempty"`
	Files      []config.Text `json:"files"`          // the config, haldir.toml first
	Key        string        `json:"key,omitempty"`  // the text of pair.key; only for a node
	Ports      Ports         `json:"ports,omitzero"` // from the TokenRequest; only for a node
}

// Bearer is the other end of a connection that has proved that it has a token.
type Bearer struct {
	TokenID string
	From    netip.Addr
}

// Admitter handles requests from machines that have a token.
type Admitter interface {
	// TLS returns the configuration for a connection with the token that has this ID. It fails if that has expired
	// or been revoked.
	TLS(tokenID string) (*tls.Config, error)
	// Admit returns the machine's files. The machine can ask again until it calls Spend.
	Admit(Bearer, Applicant) (Welcome, error)
	// Spend makes the token useless for this machine, which has saved its files.
	Spend(Bearer, Applicant) error
}

// joinRoutes returns the handler for connections that were authenticated with a token.
func joinRoutes(admitter Admitter, log *slog.Logger) http.Handler {
	a := newAPI(log)
	register := func(name string, do func(Bearer, Applicant) (any, error)) {
		a.register("POST /"+Version+"/"+name, requestTimeout, func(ctx context.Context, r *http.Request) (any, error) {
			from, err := netip.ParseAddrPort(r.RemoteAddr)
			if err != nil {
				return nil, err
			}
			bearer := Bearer{TokenID: r.TLS.ServerName, From: from.Addr()}
			asBearer := func(_ context.Context, who Applicant) (any, error) { return do(bearer, who) }
			return withBody(maxExchange, asBearer)(ctx, r)
		})
	}
	register("join", func(b Bearer, who Applicant) (any, error) { return admitter.Admit(b, who) })
	register("joined", func(b Bearer, who Applicant) (any, error) { return struct{}{}, admitter.Spend(b, who) })
	return a
}

// Token issues tokens for haldir join.
func (c *Client) Token(ctx context.Context, request TokenRequest) (TokenResult, error) {
	return post[TokenResult](ctx, c, "token", request)
}

// Join calls Admitter.Admit on a node.
func (c *Client) Join(ctx context.Context, who Applicant) (Welcome, error) {
	return post[Welcome](ctx, c, "join", who)
}

// Joined calls Admitter.Spend on a node.
func (c *Client) Joined(ctx context.Context, who Applicant) error {
	_, err := post[struct{}](ctx, c, "joined", who)
	return err
}
