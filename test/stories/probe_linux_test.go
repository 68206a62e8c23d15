package stories

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// If no other machine is available, the probe of a drill runs on the backup. It must continue after
// the backup has taken over the address.
func TestProbeOnTheBackupContinuesAfterItsTakeover(t *testing.T) {
	testenv.IPVS(t)
	for _, forward := range forwards {
		t.Run(forward, func(t *testing.T) {
			p := newPair(t, forwardingSpec(forward))
			service, _ := p.Spec.Service("tcp")
			var out bytes.Buffer
			url := fmt.Sprintf("tcp://%s:%d", p.Spec.VIP(), service.Port)
			argv := []string{
				haldirBinary(t), "drill", "probe", url,
				"--who", "line", "--rate", "20", "--for", "5m", "--json", "--run-dir", p.d2.RunDir(),
			}
			probe, err := p.d2.NS.Start("the probe", p.d2.LogPath("probe"), argv, &out)
			p.must(err)
			acceptLocal := func() string {
				return readSysctl(t, p.d2, "net/ipv4/conf/"+lab.Interface+"/accept_local")
			}
			p.await("the probe to start", func(context.Context) error {
				if acceptLocal() != "1" {
					return errors.New("accept_local is not set")
				}
				return nil
			})
			p.stopDirector(p.d1)
			_, err = p.d2.AwaitState(timeoutContext(t, patience), "master")
			p.must(err)
			taken := time.Now()
			p.awaitServedBy("rs1", "rs2")
			p.must(probe.Signal(syscall.SIGINT))
			_ = probe.Wait(timeoutContext(t, patience)) // it fails if a request was not answered
			var clients report.Clients
			if err := json.Unmarshal(out.Bytes(), &clients); err != nil {
				t.Fatalf("%v in %s", err, out.Bytes())
			}
			s := clients.Streams[0]
			late := 0
			for i, n := range s.Picture.Good {
				offset := time.Duration(i) * s.Picture.Step.Duration()
				at := s.Picture.From.Add(offset)
				if at.After(taken) {
					late += n
				}
			}
			if late == 0 || len(s.Servers) != 2 {
				t.Errorf("d2 had %d answers after it was master, by %+v, want some, by two servers; blind: %+v, errors: %q",
					late, s.Servers, clients.Blind, s.Errors)
			}
			if acceptLocal() != "0" {
				t.Error("accept_local is still set after the end of the probe")
			}
		})
	}
}
