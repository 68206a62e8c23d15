package examples

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	testvm "github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

const syslogConfig = `[[vrrp]]
name = "logs"
interface = "eth0"
router_id = 100
addresses = ["192.0.2.100/24"]

[[service]]
name = "logs"
listen = ["192.0.2.100:514"]
protocol = "udp"
one_packet = true
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }]
`

func TestOnePacketSpreadsOneSendersDatagrams(t *testing.T) {
	s, client := newInitSite(t)
	received := make(chan string, 100)
	for _, address := range []string{"192.0.2.11", "192.0.2.12"} {
		h := s.realServer("lan", address)
		h.Write(testsite.ConfigPath, syslogConfig, 0o644)
		h.run("haldir realserver apply")
		var collector net.PacketConn
		h.Do(func() (err error) {
			collector, err = net.ListenPacket("udp", ":514")
			return err
		})
		t.Cleanup(func() { _ = collector.Close() })
		go func() {
			for {
				if _, _, err := collector.ReadFrom(make([]byte, 1)); err != nil {
					return
				}
				received <- h.name
			}
		}()
	}
	web1 := s.hosts["web1"]
	web1.Write(testsite.ConfigPath, syslogConfig, 0o644)
	web1.Start("haldir run")
	web1.awaitVIP()

	sender, err := client.Dial(net.Dialer{}, "udp", "192.0.2.100:514")
	testenv.Must(t, err)
	defer sender.Close()
	count := make(map[string]int)
	for range 40 {
		_, err := sender.Write([]byte("x"))
		testenv.Must(t, err)
		select {
		case name := <-received:
			count[name]++
		case <-time.After(testenv.Patience):
			t.Fatalf("a datagram is lost after %v", count)
		}
	}
	if count["rs1"] != 20 || count["rs2"] != 20 {
		t.Errorf("the servers got %v, want 20 each", count)
	}
}

const vsftpdConfig = `listen=YES
anonymous_enable=YES
no_anon_password=YES
run_as_launching_user=YES
ftp_username=nobody
secure_chroot_dir=/var/lib/ftp
anon_root=/var/lib/ftp
seccomp_sandbox=NO
isolate=NO
isolate_network=NO
`

// The modes run one after the other, because the FTP helper applies to the whole kernel.
func TestPassiveFTPWorksAfterInit(t *testing.T) {
	const curl = "curl -sS -m 30 --noproxy '*' "
	for _, mode := range []string{"dr", "tun", "snat", "nat"} {
		t.Run(mode, func(t *testing.T) {
			s, client := newInitSite(t)
			testenv.Program(t, "vsftpd", "vsftpd")
			testenv.Program(t, "curl", "curl")
			s.unloadFTPHelper()
			web1 := s.hosts["web1"]
			lan, network, flags := "lan", "192.0.2.", "--forward "+mode
			if mode == "nat" {
				lan, network, flags = "inner", "10.1.0.", flags+" --gateway 10.1.0.1"
				web1.plug("eth1", lan, "10.1.0.2/24")
			}
			servers := []host{s.realServer(lan, network+"11"), s.realServer(lan, network+"12")}
			for _, h := range servers {
				h.Write("/etc/vsftpd.conf", vsftpdConfig, 0o644)
				h.Write("/var/lib/ftp/name", h.name, 0o644)
			}

			out := web1.runLogged(fmt.Sprintf("haldir init 192.0.2.100 web2 --port 21 --real %[1]s11 --real %[1]s12 %s",
				network, flags))
			needsRecipe := strings.Contains(out, "docs/recipes.md#ftp")
			if needsRecipe == (mode == "nat") {
				t.Fatalf("haldir init points to the recipe: %v", needsRecipe)
			}
			if needsRecipe {
				s.hosts["web2"].Write(testsite.ConfigPath, web1.run("cat "+testsite.ConfigPath), 0o644)
				s.applyRecipe("fwmark")
				s.applyRecipe("pasv_address")
			}
			for _, h := range servers {
				if mode == "nat" {
					h.Route("10.1.0.1")
				}
				h.Write(testsite.ConfigPath, web1.run("cat "+testsite.ConfigPath), 0o644)
				h.run("haldir realserver apply")
				h.Start("vsftpd /etc/vsftpd.conf")
				h.await("grep -o ':0015 00000000:0000 0A' /proc/net/tcp", ":0015") // listening on port 21
			}
			web1.run("haldir check")
			web1.Start("haldir run")
			web1.await("ipvsadm -Ln | grep -c -- '-> [0-9]'", "2")
			web1.awaitVIP()

			client.await(curl+"ftp://192.0.2.100/name", "rs")
			for _, command := range []string{"--epsv", "--disable-epsv --no-ftp-skip-pasv-ip"} {
				for range 2 { // a data connection mustn't just happen to reach the right server
					if got := client.run(curl + command + " ftp://192.0.2.100/name"); !strings.HasPrefix(got, "rs") {
						t.Errorf("with %s, the download is %q", command, got)
					}
				}
			}
		})
	}
}

// unloadFTPHelper makes sure that the kernel doesn't have the module. It only removes it in the test VM.
func (s *site) unloadFTPHelper() {
	s.Await("the FTP helper to be unloaded", func() (string, bool) {
		if _, err := os.Stat("/sys/module/" + config.FTPModule); err != nil {
			return "", true
		}
		if _, inside := testvm.Inside(); !inside {
			s.Skip("this kernel has " + config.FTPModule + " already")
		}
		out, err := exec.Command("/sbin/modprobe", "-r", config.FTPModule).CombinedOutput()
		return string(out), err == nil
	})
}
