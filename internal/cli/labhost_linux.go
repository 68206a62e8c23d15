package cli

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/internal/linux/relay"
)

// labRights returns an error if this process lacks the privileges that every lab needs, as in an ordinary container.
var labRights = sync.OnceValue(privilege.TryNamespaces)

// labHost finds out why a lab needs a QEMU VM. It tries only what the lab uses, because a trial loads kernel modules.
type labHost struct {
	isGuest   bool
	tryRights func() error
	tryRelay  func() error
	lacksIPVS func(context.Context) bool
}

func thisLabHost() labHost {
	_, inside := guest.Inside()
	return labHost{isGuest: inside, tryRights: labRights, tryRelay: relay.Try, lacksIPVS: guest.Needed}
}

var (
	errNoIPVS  = errors.New("this kernel lacks the IPVS load balancer")
	errNoRelay = errors.New("this kernel can't keep connections open after a handover")
)

// tryLab returns the reason why a lab cannot run on this kernel, or nil.
func (h labHost) tryLab(ctx context.Context, spec lab.Spec) error {
	if h.isGuest {
		return nil
	}
	if err := h.tryRights(); err != nil {
		return err
	}
	if spec.Lab.Forward != lab.ForwardNone && h.lacksIPVS(ctx) {
		return errNoIPVS
	}
	return nil
}

// tryDemo is like tryLab for a demonstration, whose downloads linger.
func (h labHost) tryDemo(ctx context.Context, spec lab.Spec) error {
	if err := h.tryLab(ctx, spec); err != nil {
		return err
	}
	if !h.isGuest && h.tryRelay() != nil {
		return errNoRelay
	}
	return nil
}

// guestRemedy returns the shell command line to suggest when a command can't find what it needs to start a VM. The line
// runs that command again.
func guestRemedy(args ...string) string {
	plain := regexp.MustCompile(`^[\w./=-]+$`)
	var words []string
	for _, arg := range args {
		if !plain.MatchString(arg) {
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		words = append(words, arg)
	}
	return guest.Remedy(strings.Join(words, " "))
}
