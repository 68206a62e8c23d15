package api

import (
	"context"
	"os"
	"os/user"
	"strconv"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestCallerOfRequest(t *testing.T) {
	self, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	var got Caller
	b := nodeBackend("lvs1")
	b.reload = func(ctx context.Context) (ReloadResult, error) {
		got = CallerOf(ctx)
		return ReloadResult{Applied: true}, nil
	}
	path, _ := serve(t, b)
	if _, err := NewClient(path).Reload(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got.User != self.Username {
		t.Errorf("asked by %q, want %q", got.User, self.Username)
	}
	if got.Login == got.User {
		t.Errorf("login %q is reported although it is the same as the user", got.Login)
	}
}

func TestCallerText(t *testing.T) {
	tests := map[string]Caller{
		"unknown":        {},
		"alice":          {User: "alice"},
		"root for alice": {User: "root", Login: "alice"},
	}
	for want, c := range tests {
		if got := c.String(); got != want {
			t.Errorf("%#v is %q, want %q", c, got, want)
		}
	}
}

func TestCallerOfOtherContextIsEmpty(t *testing.T) {
	if got := CallerOf(t.Context()); got != (Caller{}) {
		t.Errorf("CallerOf = %v", got)
	}
}

func TestAUserWithoutNameIsANumber(t *testing.T) {
	const uid = 3999999999 // no system assigns it
	if got, want := userName(uid), "uid 3999999999"; got != want {
		t.Errorf("userName = %q, want %q", got, want)
	}
}

func TestErrorNamesUsersOfTheSocket(t *testing.T) {
	testenv.Root(t)
	group, err := user.LookupGroup("nogroup")
	if err != nil {
		t.Skip("no group to test with: ", err)
	}
	path, _ := serve(t, nodeBackend("lvs1"))
	tests := map[string]string{
		group.Gid: ", or as a member of the group nogroup",
		"0":       "; to let others read the status, set group in [api]",
	}
	for gid, want := range tests {
		id, err := strconv.Atoi(gid)
		if err != nil {
			t.Fatal(err)
		}
		const sameOwner = -1
		if err := os.Chown(path, sameOwner, id); err != nil {
			t.Fatal(err)
		}
		if got := orAsMember(path); got != want {
			t.Errorf("group %s: %q, want %q", gid, got, want)
		}
	}
}
