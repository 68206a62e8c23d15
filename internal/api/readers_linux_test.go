package api

import (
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

func TestOnlyRootCanOrder(t *testing.T) {
	tests := []struct {
		method, path, user string
		want               int
	}{
		{"GET", "status", "monitor", http.StatusOK},
		{"POST", "reload", "monitor", http.StatusForbidden},
		{"POST", "reload", "", http.StatusForbidden},
		{"POST", "reload", userName(0), http.StatusOK},
	}
	for _, c := range tests {
		request := httptest.NewRequest(c.method, "/"+Version+"/"+c.path, nil)
		ctx := WithCaller(t.Context(), func() Caller { return Caller{User: c.user} })
		request = request.WithContext(ctx)
		answer := httptest.NewRecorder()
		handler := authorize(routes(nodeBackend("lvs1"), discardLogger()))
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
	wantAccess := func(when, gid string, mode os.FileMode) {
		t.Helper()
		info, err := os.Stat(path)
		testenv.Must(t, err)
		got := fmt.Sprint(info.Sys().(*syscall.Stat_t).Gid)
		if got != gid || info.Mode().Perm() != mode {
			t.Errorf("%s, the socket has group %s and mode %v, want %s and %v", when, got, info.Mode(), gid, mode)
		}
	}
	wantAccess("at first", "0", 0o600)
	testenv.Must(t, Share(path, "nogroup"))
	wantAccess("while it's shared", group.Gid, 0o660)
	if err := Share(path, "no-such-group"); err == nil {
		t.Error("shared with a group that does not exist")
	}
	wantAccess("after an error", group.Gid, 0o600)
	testenv.Must(t, Share(path, ""))
	wantAccess("without a group", "0", 0o600)
}
