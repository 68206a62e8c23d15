package answers

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestRequestStaysOnThisHost(t *testing.T) {
	got := make(chan string, 9)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		got <- fmt.Sprintln(r.TLS.ServerName, r.Host, r.URL, user, password)
		http.Redirect(w, r, "/elsewhere", http.StatusFound)
	}))
	defer server.Close()
	page := config.Page{
		URL: "https://me:pw@shop.invalid/ready?key=1", Host: "shop.invalid",
		Address: netip.MustParseAddrPort(server.Listener.Addr().String()),
	}
	r := Request(t.Context(), page, nil)
	if r.Status != http.StatusFound || !r.Certificate.Names.Has("example.com") || r.Certificate.FitsHost {
		t.Fatalf("the result is %+v", r)
	}
	if request := <-got; request != "shop.invalid shop.invalid /ready?key=1 me pw\n" || len(got) > 0 {
		t.Errorf("the server got %q, and %d more", request, len(got))
	}
	if names := Request(t.Context(), page, []string{"Example.lan"}).Certificate.Names.All(); names != nil {
		t.Errorf("the result has the node's own names %q", names)
	}
}
