package preflight

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// LacksSNAT returns an error if a service uses source NAT and the kernel rejects the rules for it. try tests the rules,
// as snat.Try does. Without the privileges for that test, LacksSNAT returns a warning instead.
func LacksSNAT(cfg *config.Config, try func([]snat.Rule) error) (errs, warnings config.Diagnostics) {
	i := slices.IndexFunc(cfg.Services, config.Service.SNAT)
	if i < 0 {
		return nil, nil
	}
	err := try(desired.SNATRules(cfg))
	if err == nil {
		return nil, nil
	}
	found := config.Diagnostic{
		Path:    fmt.Sprintf("service %q forward", cfg.Services[i].Name),
		Value:   `"snat"`,
		Message: err.Error(),
	}
	if len(cfg.Files) > 0 {
		found.File = cfg.Files[0]
	}
	if errors.Is(err, fs.ErrPermission) {
		found.Message = "cannot tell whether this kernel supports source NAT: " + found.Message
		return nil, config.Diagnostics{found}
	}
	return config.Diagnostics{found}, nil
}

// trySNAT returns an error if this kernel rejects the source NAT rules, or if ip_vs is loaded but was built without
// connection tracking. The rules never take effect.
func trySNAT(rules []snat.Rule) error {
	_, err := netif.ReadSysctl(netif.IPVSReuseMode)
	ipvsLoaded := err == nil
	_, err = netif.ReadSysctl(netif.IPVSConntrack)
	if ipvsLoaded && errors.Is(err, fs.ErrNotExist) {
		return errors.New("this kernel's IPVS lacks connection tracking" +
			phrase.Remedy("use a kernel with CONFIG_IP_VS_NFCT"))
	}
	return snat.Try(rules)
}
