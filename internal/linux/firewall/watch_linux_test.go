package firewall

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// wantAbsenceToEnd starts a firewall as soon as WatchAbsence has found none.
func wantAbsenceToEnd(t *testing.T, poll <-chan struct{}, start func()) {
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	reports := 0
	for range 2 {
		WatchAbsence(ctx, poll, func() {
			reports++
			start()
		})
	}
	if reports != 1 || ctx.Err() != nil {
		t.Errorf("%d reports of the absence (%v), want one, and no timeout", reports, ctx.Err())
	}
}

func TestAbsenceEndsWithAForeignTable(t *testing.T) {
	testenv.Root(t)
	program := testenv.Tool(t, "nft")
	nft := func(command string) { testenv.Must(t, exec.Command(program, command).Run()) }
	defer nft("delete table inet haldir; delete table inet foreign")
	nft("add table inet haldir")
	wantAbsenceToEnd(t, nil, func() { nft("add table inet foreign") })
}

func TestAbsenceEndsWithATableOfTheOldIptables(t *testing.T) {
	program := testenv.Tool(t, "iptables-legacy-restore")
	var err error
	addTable := func() {
		cmd := exec.Command(program, "--wait")
		cmd.Stdin = strings.NewReader("*filter\n:INPUT DROP [0:0]\nCOMMIT\n")
		err = cmd.Run()
	}
	testenv.NewNetns(t).Do(t, addTable)
	if err != nil {
		t.Skipf("this kernel lacks the old iptables: %v", err)
	}
	poll := make(chan struct{}, 1)
	poll <- struct{}{}
	testenv.NewNetns(t).Do(t, func() { wantAbsenceToEnd(t, poll, addTable) })
}
