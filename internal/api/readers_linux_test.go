package api

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/user"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

type sharedNode struct {
	backend
	group string
}

func (s sharedNode) Readers(context.Context) (string, error) { return s.group, nil }

// A member of the group that may read cannot change anything.
func TestReadersCannotOrder(t *testing.T) {
	tests := []struct {
		method, path, user, group string
		want                      int
	}{
		{"GET", "status", "monitor", "monitoring", http.StatusOK},
		{"POST", "reload", "monitor", "monitoring", http.StatusForbidden},
		{"POST", "reload", "", "monitoring", http.StatusForbidden},
		{"POST", "reload", "monitor", "", http.StatusOK},
		{"POST", "reload", userName(0), "monitoring", http.StatusOK},
	}
	for _, c := range tests {
		request := httptest.NewRequest(c.method, "/"+Version+"/"+c.path, nil)
		ctx := WithCaller(t.Context(), func() Caller { return Caller{User: c.user} })
		request = request.WithContext(ctx)
		answer := httptest.NewRecorder()
		b := sharedNode{nodeBackend("lvs1"), c.group}
		handler := authorize(b, routes(b, discardLogger()))
		handler.ServeHTTP(answer, request)
		if answer.Code != c.want {
			t.Errorf("%+v: status %d, %s", c, answer.Code, answer.Body)
		}
	}
}

func TestShareSocket(t *testing.T) {
	testenv.Root(t)
	group, err := user.LookupGroup("nogroup")
	if err != nil {
		t.Skip("no group to test with: ", err)
	}
	path := filepath.Join(t.TempDir(), SocketName)
	listener, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for name, want := range map[string]string{"nogroup": group.Gid, "": "0"} {
		if err := Share(path, name); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		stat := info.Sys().(*syscall.Stat_t)
		if got := fmt.Sprint(stat.Gid); got != want {
			t.Errorf("shared with %q, the socket has group %s, want %s", name, got, want)
		}
	}
	if err := Share(path, "no-such-group"); err == nil {
		t.Error("shared with a group that does not exist")
	}
}
