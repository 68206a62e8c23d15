package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/vishvananda/netns"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// A remaining thread would keep the namespace in the kernel, with its IPVS table.
func TestNoThreadStaysInAClosedNamespace(t *testing.T) {
	testenv.Root(t)
	var all []*Namespace
	for i := range 30 { // more than the runtime has idle threads
		n, err := NewNamespace(fmt.Sprintf("haldir-test-%d-%d", os.Getpid(), i))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = netns.DeleteNamed(n.Name) })
		all = append(all, n)
	}
	for _, n := range all {
		n.Close()
	}
	ours, err := os.Readlink("/proc/thread-self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	err = Await(ctx, "the threads to end", func(context.Context) error {
		links, err := filepath.Glob("/proc/self/task/*/ns/net")
		if err != nil {
			return err
		}
		for _, link := range links {
			theirs, err := os.Readlink(link)
			if err != nil {
				continue // the thread has ended
			}
			if theirs != ours {
				return fmt.Errorf("%s is %s, want %s", link, theirs, ours)
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
