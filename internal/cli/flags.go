package cli

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/daemon"
	"github.com/haldir-lb/haldir/internal/drill"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/statefile"
)

const (
	defaultConfig = "/etc/haldir/haldir.toml"
	defaultKey    = "/etc/haldir/" + secret.PairKey
	defaultRunDir = "/run/haldir"
)

const reasonUsage = "`TEXT` to show as the reason in haldir status"

// configFlags name the configuration.
type configFlags struct{ config source.File }

func (f *configFlags) addConfig(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&f.config.Path, "config", "c", defaultConfig,
		"config `FILE`; haldir.toml also loads conf.d/*.toml next to it")
	hasArguments := strings.Contains(cmd.Use, " ")
	if !hasArguments {
		f.takesFile(cmd)
	}
	cmd.Flags().StringVar(&f.config.Node, "node", "",
		"this node's `NAME` (default: name in [node], or the short host name)")
	_ = cmd.RegisterFlagCompletionFunc("node", f.completeNode) // it fails only for an unknown flag
}

// takesFile lets a command without other arguments accept the configuration file as its argument.
func (f *configFlags) takesFile(cmd *cobra.Command) {
	cmd.Use += " [FILE]"
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		if cmd.Flags().Changed("config") {
			return fmt.Errorf("got two config files, %s and %s; give only one", f.config.Path, args[0])
		}
		f.config.Path = args[0]
		return nil
	}
}

// daemonFlags locate the daemon and its files. A field is empty unless the command has added its flag.
type daemonFlags struct{ runDir, stateDir, socket string }

func (f *daemonFlags) addRunDir(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.runDir, "run-dir", defaultRunDir, "`DIR` for runtime state")
}

func (f *daemonFlags) addStateDir(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.stateDir, "state-dir", statefile.DefaultDir, "`DIR` for persistent state")
}

// addSocket adds the flags that locate the daemon.
func (f *daemonFlags) addSocket(cmd *cobra.Command) {
	f.addRunDir(cmd)
	cmd.Flags().StringVar(&f.socket, "socket", "", "API socket `PATH` (default: "+api.SocketName+" in --run-dir)")
}

func (f *daemonFlags) client() *api.Client { return api.NewClientIn(f.runDir, f.socketPath()) }

func (f *daemonFlags) socketPath() string {
	return cmp.Or(f.socket, filepath.Join(f.runDir, api.SocketName))
}

func (f *daemonFlags) drillNode() *drill.Node {
	return &drill.Node{Client: f.client(), RunDir: f.runDir, StateDir: f.stateDir, Vanish: daemon.Vanish}
}

// sameFile reports whether two paths name the same configuration, after resolving symbolic links.
func sameFile(a, b string) bool {
	resolve := func(path string) string {
		path = load.Main(path)
		if found, err := filepath.EvalSymlinks(path); err == nil {
			path = found
		}
		path, _ = filepath.Abs(path)
		return path
	}
	return resolve(a) == resolve(b)
}
