package peermsg

import (
	"time"

	"github.com/haldir-lb/haldir/internal/hindrance"
)

// MaxCertificateNames is the most bytes in Certificate.Names. An Answer has to fit into one datagram.
const MaxCertificateNames = 300

// Rounds numbers the rounds in which all nodes send the same requests to their own proxies. A node joins a round as
// soon as it hears that another has begun it. Both numbers are zero if the sender has no requests to send.
type Rounds struct {
	Begun    int64 `json:"begun"`
	Finished int64 `json:"finished"`
}

// History has one bit for each of the last rounds. The lowest stands for Rounds.Finished.
type History uint8

// Answer is what the sender's proxy has lately answered for one URL. A round in which it gave no HTTP response is in
// none of the histories.
type Answer struct {
	Page string `json:"page"` // see config.Page.ID
	// Errors has the rounds with a server error, and Fine those with any other status. ErrorStatus and FineStatus are
	// the latest status of each kind.
	Errors      History     `json:"errors,omitempty"`
	Fine        History     `json:"fine,omitempty"`
	ErrorStatus int         `json:"error_status,omitempty"`
	FineStatus  int         `json:"fine_status,omitempty"`
	Certificate Certificate `json:"cert,omitzero"`
}

// Certificate describes the last certificate that a proxy presented.
type Certificate struct {
	Seen    History `json:"seen"`    // the rounds in which it did
	Expires int64   `json:"expires"` // in Unix time
	// Names holds its DNS names, sorted and without the nodes' own. More is set if the last ones didn't fit.
	Names hindrance.Names `json:"names,omitzero"`
	More  bool            `json:"more,omitempty"`
	// FitsHost is set if the URL has a host name, and the certificate is valid for it.
	FitsHost   bool `json:"fits,omitempty"`
	SelfSigned bool `json:"self,omitempty"`
	// Renewed is set if it has only just replaced another certificate.
	Renewed bool `json:"renewed,omitempty"`
}

// Left returns the time until the certificate expires, which is negative if it has.
func (c Certificate) Left(now time.Time) time.Duration { return time.Unix(c.Expires, 0).Sub(now) }
