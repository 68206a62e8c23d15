package ipvsctl_test

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

// Reconcile brings the IPVS table to its desired state. This example uses a table in memory. Replace
// ipvstest.NewFake by ipvsnl.Open to change the one of the kernel.
func ExampleReconciler_Reconcile() {
	web := ipvsctl.ServiceKey{
		Protocol: ipvsctl.TCP,
		Address:  netip.MustParseAddr("192.0.2.100"),
		Port:     80,
	}
	server := func(address string, weight uint32) ipvsctl.Dest {
		key := ipvsctl.DestKey{Address: netip.MustParseAddr(address), Port: 80}
		return ipvsctl.Dest{Key: key, Forward: ipvsctl.DR, Weight: weight}
	}
	desired := ipvsctl.Table{{
		Key:       web,
		Scheduler: "wlc",
		Dests:     []ipvsctl.Dest{server("192.0.2.11", 1), server("192.0.2.12", 1)},
	}}
	owned := func(key ipvsctl.ServiceKey) bool { return key == web } // other services are never deleted

	reconciler := ipvsctl.NewReconciler(ipvstest.NewFake())
	for range 2 {
		result, err := reconciler.Reconcile(context.Background(), desired, owned)
		if err != nil {
			fmt.Println(err) // the table cannot be read
			return
		}
		for _, op := range result.Ops {
			fmt.Println(op)
		}
		for _, failure := range result.Failed {
			fmt.Println(failure)
		}
		desired[0].Dests[1].Weight = 5 // the second round only changes this weight
	}
	// Output:
	// adding service tcp 192.0.2.100:80
	// adding destination 192.0.2.11:80 to service tcp 192.0.2.100:80
	// adding destination 192.0.2.12:80 to service tcp 192.0.2.100:80
	// updating destination 192.0.2.12:80 of service tcp 192.0.2.100:80
}
