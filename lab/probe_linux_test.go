package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// If no other machine is available, the probe of a drill runs on the backup. It must continue after
// the backup has taken over the address.
func TestProbeOnTheBackupContinuesAfterItsTakeover(t *testing.T) {
	testenv.IPVS(t)
	for _, forward := range forwards {
		t.Run(forward, func(t *testing.T) {
			p := newPair(t, forwarded(forward))
			service, _ := p.Spec.service("tcp")
			var out bytes.Buffer
			url := fmt.Sprintf("tcp://%s:%d", p.Spec.VIP(), service.Port)
			argv := []string{
				haldirBinary(t), "drill", "probe", url,
				"--who", "line", "--rate", "20", "--for", "5m", "--json", "--run-dir", p.d2.RunDir(),
			}
			probe, err := start(p.d2.ns, "the probe", p.d2.LogPath("probe"), argv, nil, &out)
			p.must(err)
			accept := func() string {
				var value string
				p.must(p.d2.Do(func() error {
					data, err := os.ReadFile(filepath.Join("/proc/sys/net/ipv4/conf", Interface, "accept_local"))
					value = string(bytes.TrimSpace(data))
					return err
				}))
				return value
			}
			p.await("the probe to start", func(context.Context) error {
				if accept() != "1" {
					return errors.New("accept_local is not set")
				}
				return nil
			})
			p.must(p.d1.StopDirector(bound(t, patience)))
			_, err = p.d2.AwaitState(bound(t, patience), "master")
			p.must(err)
			taken := time.Now()
			p.served("rs1", "rs2")
			p.must(probe.signal(syscall.SIGINT))
			_ = probe.wait(bound(t, patience)) // it fails if a request was not answered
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
			if accept() != "0" {
				t.Error("accept_local is still set after the end of the probe")
			}
		})
	}
}
