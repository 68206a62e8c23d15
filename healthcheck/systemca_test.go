package healthcheck

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/systemca"
)

func TestTheAdviceToUpgradeAppearsOnlyWhereItHelps(t *testing.T) {
	now := time.Now()
	pair, _ := certificate(t, now.Add(-time.Hour), now.Add(time.Hour), "127.0.0.1")
	_, other := certificate(t, now.Add(-time.Hour), now.Add(time.Hour), "127.0.0.1")
	config := &tls.Config{Certificates: []tls.Certificate{pair}}
	web := serveTLS(t, config)
	replies := map[string]string{"EHLO": "250-mx\r\n250 STARTTLS\r\n", "STARTTLS": "220 go\r\n"}
	speak, _ := speaksSMTP(t, "220 mx\r\n", replies, config)
	mail := serveTCP(t, speak)

	tests := map[string]struct {
		spec                 Spec
		mail                 bool
		inDaemon, wantAdvice bool
	}{
		"tls":             {spec: TLSHandshake{}, inDaemon: true, wantAdvice: true},
		"https":           {spec: HTTPS{}, inDaemon: true, wantAdvice: true},
		"grpcs":           {spec: GRPCS{}, inDaemon: true, wantAdvice: true},
		"smtp":            {spec: SMTP{StartTLS: true}, mail: true, inDaemon: true, wantAdvice: true},
		"a fresh process": {spec: HTTPS{}},
		"with ca":         {spec: TLSHandshake{TLS: TLS{CA: writeCA(t, other)}}, inDaemon: true},
		"a wrong name":    {spec: TLSHandshake{TLS: TLS{SNI: "other.example"}}, inDaemon: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			check, err := test.spec.checker()
			if err != nil {
				t.Fatal(err)
			}
			ctx := t.Context()
			if test.inDaemon {
				ctx = systemca.InDaemon(ctx)
			}
			target := Target{Address: web}
			if test.mail {
				target.Address = mail
			}
			got := check(ctx, now, target)
			if got.Reason != ReasonCertificate || strings.Contains(got.Detail, "haldir upgrade") != test.wantAdvice {
				t.Errorf("the result is %+v; should it name haldir upgrade? %v", got, test.wantAdvice)
			}
		})
	}
}
