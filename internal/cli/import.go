package cli

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/config/keepalived"
	"github.com/haldir-lb/haldir/internal/util/script"
)

// importCommand is haldir import.
type importCommand struct {
	output
}

func newImport(out output) *cobra.Command {
	c := &importCommand{output: out}
	cmd := &cobra.Command{
		Use:   "import",
		Short: "Translate a keepalived configuration or a saved IPVS table",
	}
	cmd.AddCommand(&cobra.Command{
		Use:   "keepalived FILE|NODE=FILE|NODE=PRIORITY...",
		Short: "Translate a keepalived configuration",
		Long: `Translate a keepalived configuration and print the result. Standard error lists what you
have to decide or do, and what will be different, with file and line. Mistakes in the
files have the same effect as in keepalived, and are listed too.

Give the files of all nodes at once, each with the host name of its node, because each
file has only the priority of its own node. If you do not have the file of a node,
give its priority instead. A single file is enough if it has @conditions for all nodes.
Copy the whole directory /etc/keepalived of another node, because it may have included
files and scripts.

Exit status 0: a configuration was printed. 1: there is nothing to translate. 2: a
file cannot be read, or is not a keepalived configuration.`,
		Example: `  umask 077  # the files may contain a password
  scp -r lvs2:/etc/keepalived lvs2
  haldir import keepalived lvs1=/etc/keepalived/keepalived.conf lvs2=lvs2/keepalived.conf > haldir.toml
  haldir import keepalived lvs1=/etc/keepalived/keepalived.conf lvs2=100 > haldir.toml`,
		RunE: func(_ *cobra.Command, args []string) error { return c.importKeepalived(args) },
	})
	cmd.AddCommand(&cobra.Command{
		Use:   "ipvsadm [FILE]",
		Short: "Translate an IPVS table saved by ipvsadm-save",
		Long: `Translate a saved IPVS table and print the configuration. Without FILE it is read from
standard input. Save the table with numeric addresses: ipvsadm-save -n.
docs/scripts.md has the whole move from a script.`,
		Example: "  ipvsadm-save -n | haldir import ipvsadm > haldir.toml",
		RunE:    func(_ *cobra.Command, args []string) error { return c.importIPVS(args) },
	})
	return cmd
}

func (c *importCommand) importIPVS(args []string) error {
	name := "standard input"
	var from io.Reader = os.Stdin
	if len(args) > 0 && args[0] != "-" {
		file, err := os.Open(args[0])
		if err != nil {
			return usage(err)
		}
		defer file.Close()
		name, from = args[0], file
	}
	result, err := keepalived.ImportIPVS(name, from)
	return c.printImport(result, err)
}

func (c *importCommand) importKeepalived(args []string) error {
	sources := make([]keepalived.Source, len(args))
	for i, arg := range args {
		node, file, named := strings.Cut(arg, "=")
		onlyPath := !named || strings.Contains(node, "/") // a path may contain "="
		if onlyPath {
			node, file = "", arg
		}
		if node == "" && len(args) > 1 {
			return usagef(
				"%s: which node does this file belong to? With several files use NODE=FILE, as in lvs1=%s", arg, arg)
		}
		priority, err := strconv.ParseUint(file, 10, 8)
		isPriority := err == nil && priority > 0
		if isPriority && node != "" {
			sources[i] = keepalived.Source{Node: node, Priority: int(priority)}
			continue
		}
		path, err := filepath.Abs(file)
		if err != nil {
			return usage(err)
		}
		sources[i] = keepalived.Source{
			Node:    node,
			Path:    path,
			Name:    file,
			Here:    addressesOf,
			Refused: script.SafeCommand,
		}
	}
	result, err := keepalived.Import(os.DirFS("/"), sources)
	return c.printImport(result, err)
}

// printImport prints the result of an import, and returns the error with its exit status. There can be a result even
// with an error.
func (c *importCommand) printImport(result *keepalived.Result, err error) error {
	if result != nil {
		render.PrintNotes(c.stderr, result.Notes)
		if _, writeErr := io.WriteString(c.stdout, result.Text); writeErr != nil {
			return writeErr
		}
	}
	if errors.Is(err, keepalived.ErrSample) || errors.Is(err, keepalived.ErrNothing) {
		return err
	}
	return usage(err)
}
