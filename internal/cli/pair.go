package cli

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/util/secret"
)

func newPairing(out output) *cobra.Command {
	cmd := &cobra.Command{Use: "pair", Short: "Make the pair key, which both nodes share"}
	cmd.AddCommand(&cobra.Command{
		Use:   "key",
		Short: "Print a new pair key for both nodes",
		Long: `Print a new pair key. If both nodes have it in ` + defaultKey + `, an override such
as haldir drain on one of them holds on both. haldir reload --pair and signed VRRP
adverts (hmac) need it too. A node uses the file a few seconds after you create
or change it. The pair key gives control of both nodes, so only root may read the file:
this command sets its mode.

For a key rotation, make and copy a new one in the same way. Signed adverts continue
with the old one until both nodes have the new one. If the pair key is a credential of
systemd, put the new line above the old one, and restart haldir on each node. After
that, remove the old line, and restart them again.`,
		Example: "  haldir pair key > " + defaultKey + "\n  scp " + defaultKey + " lvs2:/etc/haldir/",
		RunE: func(*cobra.Command, []string) error {
			if file, ok := regularFile(out.stdout); ok {
				if err := file.Chmod(0o600); err != nil {
					return withExitStatus(fmt.Errorf("hiding the pair key from other users: %w", err))
				}
			}
			_, err := io.WriteString(out.stdout, secret.NewKey())
			return withExitStatus(err)
		},
	})
	return cmd
}

// regularFile returns w as a file, and whether it is a regular one.
func regularFile(w io.Writer) (*os.File, bool) {
	file, ok := w.(*os.File)
	if !ok {
		return nil, false
	}
	info, err := file.Stat()
	isRegular := err == nil && info.Mode().IsRegular()
	return file, isRegular
}
