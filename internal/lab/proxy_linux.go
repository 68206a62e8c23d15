package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/lab/traffic"
)

// In the demonstration, each node's responder runs in a process of its own, so that haldir can see it exit as it would
// a real proxy.

// ProxyCommand is the hidden subcommand of haldir lab that calls RunProxy.
const ProxyCommand = "internal-proxy"

// proxyName returns the process name of this lab's proxies, which differs from that of any other lab's.
func proxyName() string { return fmt.Sprint("proxy-", os.Getpid()) }

// proxySetting returns the setting that moves the VIP if the master's proxy dies. It continues the [[vrrp]] block.
func (s Spec) proxySetting() string {
	udp, _ := s.Service("udp") // the downloads use the same port
	return fmt.Sprintf("proxy = { process = %q, ports = [%d] }\n", proxyName(), udp.Port)
}

// RunProxy runs a responder until ctx ends. Its argument is a traffic.ServerConfig in JSON.
func RunProxy(ctx context.Context, argument string) error {
	var cfg traffic.ServerConfig
	if err := json.Unmarshal([]byte(argument), &cfg); err != nil {
		return fmt.Errorf("reading the proxy's settings: %w", err)
	}
	responder, err := traffic.Serve(cfg)
	if err != nil {
		return err
	}
	<-ctx.Done()
	responder.Close()
	return nil
}

// proxyProcess is a responder that runs in its own process.
type proxyProcess struct{ *Program }

// Close kills the process.
func (p proxyProcess) Close() {
	_ = p.Signal(syscall.SIGKILL) // it's our own child
	<-p.Ended
}

// startProxy starts a responder in a process that only this node can see. The nodes share their process IDs, so each
// of the others covers that process's directory in its own copy of /proc.
func (n *Node) startProxy(cfg traffic.ServerConfig) (proxyProcess, error) {
	program, err := filepath.Abs(n.program())
	if err != nil {
		return proxyProcess{}, err
	}
	link := filepath.Join(n.RunDir(), proxyName())
	if err := os.Symlink(program, link); err != nil && !errors.Is(err, fs.ErrExist) {
		return proxyProcess{}, err
	}
	argument, _ := json.Marshal(cfg) // it only has plain values
	argv := []string{link, "lab", ProxyCommand, string(argument)}
	p, err := n.NS.Start("the proxy on "+n.Name, n.LogPath("proxy"), argv, nil)
	if err != nil {
		return proxyProcess{}, err
	}
	for _, other := range n.cluster.Nodes(KindDirector) {
		if other != n {
			err = errors.Join(err, other.Do(func() error { return hideProcess(p.Cmd.Process.Pid) }))
		}
	}
	if err != nil {
		proxyProcess{p}.Close()
		return proxyProcess{}, fmt.Errorf("hiding the proxy of %s from the other nodes: %w", n.Name, err)
	}
	return proxyProcess{p}, nil
}

// hideProcess hides a process from the programs that the calling thread starts from now on.
func hideProcess(pid int) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return os.NewSyscallError("unshare", err)
	}
	if err := unix.Mount("", "/proc", "", unix.MS_SLAVE|unix.MS_REC, ""); err != nil { // or the host would lose it too
		return os.NewSyscallError("mount", err)
	}
	return os.NewSyscallError("mount", unix.Mount("none", fmt.Sprint("/proc/", pid), "tmpfs", unix.MS_RDONLY, ""))
}
