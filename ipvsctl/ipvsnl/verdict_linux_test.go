package ipvsnl

import (
	"errors"
	"io/fs"
	"net/netip"
	"testing"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

const notPermitted = "operation not permitted (EPERM): even reading requires CAP_NET_ADMIN " +
	"in the initial user namespace, which root in an unprivileged container does not have"

func TestKernelErrorsAreExplained(t *testing.T) {
	service := ipvstest.Pools(1, 1)[0]
	sip := service
	sip.Persistence = time.Minute
	sip.Engine = "sip"
	op := func(kind ipvsctl.OpKind, s ipvsctl.Service, change func(*ipvsctl.Dest)) *ipvsctl.Op {
		d := s.Dests[0]
		if change != nil {
			change(&d)
		}
		return &ipvsctl.Op{Kind: kind, Service: s, Dest: d}
	}
	toIPv6 := func(d *ipvsctl.Dest) { d.Key.Address = netip.MustParseAddr("2001:db8:1::1") }
	tests := map[string]struct {
		op      *ipvsctl.Op
		errno   unix.Errno
		gone    bool
		meaning error
	}{
		"exists already (EEXIST)": {
			op:      op(ipvsctl.AddDest, service, nil),
			errno:   unix.EEXIST,
			gone:    false,
			meaning: ipvsctl.ErrExist,
		},
		"no such service (ESRCH)": {
			op:      op(ipvsctl.AddDest, service, nil),
			errno:   unix.ESRCH,
			gone:    false,
			meaning: ipvsctl.ErrNoService,
		},
		"no such destination (ENOENT)": {
			op:      op(ipvsctl.UpdateDest, service, nil),
			errno:   unix.ENOENT,
			gone:    false,
			meaning: ipvsctl.ErrNoDest,
		},
		`no such scheduler or persistence engine (ENOENT): scheduler "wrr" (module ip_vs_wrr)`: {
			op:      op(ipvsctl.AddService, service, nil),
			errno:   unix.ENOENT,
			gone:    false,
			meaning: ipvsctl.ErrNoModule,
		},
		`no such scheduler or persistence engine (ENOENT): scheduler "wrr" (module ip_vs_wrr) ` +
			`or persistence engine "sip" (module ip_vs_pe_sip)`: {
			op:      op(ipvsctl.UpdateService, sip, nil),
			errno:   unix.ENOENT,
			gone:    false,
			meaning: ipvsctl.ErrNoModule,
		},
		"ipvs is not available in this kernel (ENOENT): the module ip_vs was unloaded": {
			op:      op(ipvsctl.UpdateService, service, nil),
			errno:   unix.ENOENT,
			gone:    true,
			meaning: ipvsctl.ErrUnavailable,
		},
		"ipvs is not available in this kernel (ENOPROTOOPT): the module is being unloaded": {
			op:      op(ipvsctl.AddService, service, nil),
			errno:   unix.ENOPROTOOPT,
			gone:    false,
			meaning: ipvsctl.ErrUnavailable,
		},
		"value out of range (ERANGE): weight 1, thresholds 5 and 6": {
			op:      op(ipvsctl.AddDest, service, func(d *ipvsctl.Dest) { d.Upper, d.Lower = 5, 6 }),
			errno:   unix.ERANGE,
			gone:    false,
			meaning: ipvsctl.ErrRange,
		},
		"rejected as invalid (EINVAL): an ipv6 destination in an ipv4 service requires forwarding method tun, " +
			"and no running sync daemon": {
			op:      op(ipvsctl.AddDest, service, toIPv6),
			errno:   unix.EINVAL,
			gone:    false,
			meaning: ipvsctl.ErrInvalid,
		},
		"rejected as invalid (EINVAL): tunnel type gue needs a port": {
			op:      op(ipvsctl.AddDest, service, func(d *ipvsctl.Dest) { d.Tunnel.Type = ipvsctl.GUE }),
			errno:   unix.EINVAL,
			gone:    false,
			meaning: ipvsctl.ErrInvalid,
		},
		"rejected as invalid (EINVAL): address 198.51.100.1 must be unicast": {
			op:      op(ipvsctl.AddDest, service, nil),
			errno:   unix.EINVAL,
			gone:    false,
			meaning: ipvsctl.ErrInvalid,
		},
		"rejected as invalid (EINVAL)": {
			op:      op(ipvsctl.AddService, service, nil),
			errno:   unix.EINVAL,
			gone:    false,
			meaning: ipvsctl.ErrInvalid,
		},
		"rejected as invalid (EAFNOSUPPORT): this kernel does not balance this address family": {
			op:      op(ipvsctl.AddService, service, nil),
			errno:   unix.EAFNOSUPPORT,
			gone:    false,
			meaning: ipvsctl.ErrInvalid,
		},
		notPermitted: {
			op:      op(ipvsctl.AddService, service, nil),
			errno:   unix.EPERM,
			gone:    false,
			meaning: fs.ErrPermission,
		},
		"netlink receive: cannot allocate memory": {
			op:      op(ipvsctl.AddService, service, nil),
			errno:   unix.ENOMEM,
			gone:    false,
			meaning: unix.ENOMEM,
		},
	}
	for want, c := range tests {
		verdict := &netlink.OpError{Op: "receive", Err: c.errno, Sequence: 1}
		err := explainOp(c.op, verdict, c.gone)
		wrapsBoth := errors.Is(err, c.meaning) && errors.Is(err, c.errno)
		if err.Error() != want || !wrapsBoth {
			t.Errorf("%v, %v:\n got %v\nwant %s", c.op, c.errno, err, want)
		}
	}
}

func TestTheKernelsOwnTextIsKept(t *testing.T) {
	op := ipvsctl.Op{Kind: ipvsctl.DeleteService, Service: serviceWithoutDests()}
	refusal := &netlink.OpError{
		Op:       "receive",
		Err:      unix.EINVAL,
		Sequence: 1,
		Message:  "unknown attribute",
	}
	err := explainOp(&op, refusal, false)
	want := "rejected as invalid (EINVAL): kernel message: unknown attribute"
	if err.Error() != want {
		t.Errorf("verdict = %v, want %s", err, want)
	}
}

func TestReadingWithoutTheCapability(t *testing.T) {
	k := newSimKernel()
	h := openSim(t, k)
	k.tamper(func(answers [][]byte) ([][]byte, error) {
		for _, a := range answers {
			turnIntoVerdict(a, unix.EPERM)
		}
		return answers[:1], nil
	})
	want := "listing the services: " + notPermitted
	_, err := h.Read(t.Context())
	if !errors.Is(err, fs.ErrPermission) || err.Error() != want {
		t.Errorf("Read = %v, want %s", err, want)
	}
}

func TestTruncatedDumpsChangeNothing(t *testing.T) {
	k := newSimKernel()
	h := openSim(t, k)
	if errs := h.Apply(t.Context(), loadOps(3)); errs != nil {
		t.Fatal(errors.Join(errs...))
	}
	k.tamper(func(answers [][]byte) ([][]byte, error) {
		// The nested attribute of the first reply is longer than the message.
		const attrLengthAt = unix.NLMSG_HDRLEN + genlHeaderLength
		answers[0][attrLengthAt]++
		return answers, nil
	})
	ownsAll := func(ipvsctl.ServiceKey) bool { return true }
	_, err := ipvsctl.NewReconciler(h).Reconcile(t.Context(), nil, ownsAll)
	if !errors.Is(err, errTruncated) {
		t.Errorf("Reconcile = %v, want %v", err, errTruncated)
	}
	k.tamper(nil)
	if live, err := h.Read(t.Context()); err != nil || len(live) != 3 {
		t.Errorf("Read = %d services, %v, want all 3: nothing may be decided on half an answer", len(live), err)
	}
}

func TestAnAnswerToSomethingElseIsNotTaken(t *testing.T) {
	k := newSimKernel()
	h := openSim(t, k)
	k.tamper(func(answers [][]byte) ([][]byte, error) {
		for _, a := range answers {
			a[8] += 100 // the sequence number
		}
		return answers, nil
	})
	addOneService := ipvsctl.Plan(ipvstest.Pools(1, 0), nil, nil)
	errs := h.Apply(t.Context(), addOneService)
	if len(errs) != 1 || !errors.Is(errs[0], ipvsctl.ErrOutcomeUnknown) {
		t.Errorf("Apply = %v, want %v", errs, ipvsctl.ErrOutcomeUnknown)
	}
	if _, err := h.Read(t.Context()); err == nil {
		t.Error("Read took the answer to another request")
	}
	k.tamper(nil)
	if live, err := h.Read(t.Context()); err != nil || len(live) != 1 {
		t.Errorf("Read = %v, %v, want the one service", live, err)
	}
}
