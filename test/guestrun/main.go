// Command guestrun runs a program, or the tests of Go packages, in a test VM whose kernel has ip_vs.
//
//	go run ./test/guestrun -- cat /proc/net/ip_vs
//	go run ./test/guestrun -test ./ipvsctl/ipvsnl -test ./test/stories -- -test.v
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/haldir-lb/haldir/internal/lab/guest"
)

func main() {
	if status, ok := guest.Dispatch(); ok {
		os.Exit(status)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	args := append([]string{"guestrun"}, os.Args[1:]...)
	status := run(ctx, args, os.Stdout, os.Stderr)
	stop()
	os.Exit(status)
}
