package cli

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/secret"
)

func newPairing(out output) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "pair",
		Short:   "Generate the pair key, the secret both nodes share",
		Example: "  haldir pair key > " + defaultKey,
	}
	cmd.AddCommand(&cobra.Command{
		Use:   "key",
		Short: "Generate a new pair key",
		Long: `Generate a pair key and print it. Once both nodes have the same key, commands such as haldir
drain apply to both, and you can use haldir reload --pair and signed VRRP adverts (hmac).

The key gives control of both nodes, so only root may read it. When you redirect the output
to a file, this command sets the file's mode for you. Each node picks up a new key within a
few seconds.

To rotate the key, do the same again. If you keep it in a systemd credential, see
docs/reference/pair.md#key-rotation-and-removal first.`,
		Example: "  haldir pair key > " + defaultKey + "\n  scp " + defaultKey + " lvs2:/etc/haldir/",
		RunE: func(*cobra.Command, []string) error {
			if file, ok := regularFile(out.stdout); ok {
				if err := file.Chmod(0o600); err != nil {
					return withExitStatus(fmt.Errorf("restricting the pair key file's permissions: %w", err))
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
