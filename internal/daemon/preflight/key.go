package preflight

import (
	"fmt"
	"path/filepath"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/secret"
)

// AdvertKeys reads the keys that sign VRRP adverts from the folder of the configuration. It fails if there are none.
func AdvertKeys(folder string) ([]secret.Key, error) {
	keys, err := secret.ReadAdvertKeys(folder)
	if err == nil && len(keys) == 0 {
		path := filepath.Join(folder, secret.PairKey)
		err = fmt.Errorf("hmac needs the pair key, and %s does not exist%s",
			path, phrase.Remedyf("copy it from another node; on the first node, run haldir pair key > %s", path))
	}
	return keys, err
}

// LacksKey warns if adverts are to be signed, and the folder has no usable key. That is no error, because systemd may
// pass the key to the daemon as a credential.
func LacksKey(cfg *config.Config, folder string) (warnings config.Diagnostics) {
	if !cfg.UsesHMAC() {
		return nil
	}
	_, err := AdvertKeys(folder)
	if err == nil {
		return nil
	}
	message := "haldir won't start unless systemd passes it the pair key: " + err.Error()
	return config.Diagnostics{{File: cfg.Files[0], Message: message}}
}
