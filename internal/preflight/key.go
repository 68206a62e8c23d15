package preflight

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// AdvertKeys reads the keys that sign VRRP adverts from the config's directory. It fails if there are none.
func AdvertKeys(folder string) ([]secret.Key, error) {
	keys, err := secret.ReadAdvertKeys(folder)
	if err == nil && len(keys) == 0 {
		path := filepath.Join(folder, secret.PairKey)
		err = fmt.Errorf("hmac needs the pair key, and %s does not exist%s",
			path, phrase.Remedyf("copy it from another node; on the first node, run haldir pair key > %s", path))
	}
	return keys, err
}

// LacksKey warns if the pair key in the config's directory is unusable, or if it's missing although hmac needs it.
// Neither is an error, because systemd may pass the key to the daemon as a credential.
func LacksKey(cfg *config.Config, folder string) (warnings config.Diagnostics) {
	consequence := "haldir can't use the pair key: "
	_, err := secret.ReadKeys(folder)
	if cfg.UsesHMAC() {
		consequence = "haldir won't start unless systemd passes it the pair key: "
		_, err = AdvertKeys(folder)
	} else if errors.Is(err, fs.ErrPermission) { // the daemon may run as a user who can read it
		return nil
	}
	if err == nil {
		return nil
	}
	return config.Diagnostics{{File: cfg.Files[0], Message: consequence + err.Error()}}
}

// MissingKey returns the path of the pair key if there's no key, either as a file or as a credential, and the config
// works without one. That's a valid setup, so it's no warning, but the operator may just have forgotten to copy the key.
func MissingKey(cfg *config.Config, folder string) (path string) {
	path = filepath.Join(folder, secret.PairKey)
	mayExist := func(path string) bool {
		_, err := os.Lstat(path)
		return !errors.Is(err, fs.ErrNotExist)
	}
	places := []string{path, path + ".cred", secret.Path("credential " + secret.PairKey)} // .cred is the encrypted key
	if slices.ContainsFunc(places, mayExist) || cfg.UsesHMAC() || len(cfg.VRRP) == 0 {
		return ""
	}
	return path
}
