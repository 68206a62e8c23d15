package web

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"sync"
)

//go:embed page.html
var html string

//go:embed page.css
var style string

//go:embed page.js
var script string

// assemble returns page.html with the style and the script inside, and its Content-Security-Policy, which allows only
// that style, that script, and requests to this server. Both are computed on first use, because most processes
// never need them.
var assemble = sync.OnceValues(func() ([]byte, string) {
	inline := strings.NewReplacer(
		`<link rel="stylesheet" href="page.css">`, "<style>"+style+"</style>",
		`<script src="page.js" defer></script>`, "",
		"</body>", "<script>"+script+"</script>\n</body>",
	)
	page := inline.Replace(html)

	hash := func(text string) string {
		sum := sha256.Sum256([]byte(text))
		return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
	}
	policy := fmt.Sprintf("default-src 'none'; connect-src 'self'; style-src %s; script-src %s; "+
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "+
		"require-trusted-types-for 'script'; trusted-types 'none'", hash(style), hash(script))
	return []byte(page), policy
})

func servePage(w http.ResponseWriter, _ *http.Request) {
	page, policy := assemble()
	header := w.Header()
	header.Set("Content-Type", "text/html; charset=utf-8")
	header.Set("Content-Security-Policy", policy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Cache-Control", "no-cache")
	_, _ = w.Write(page) // the client may have disconnected
}
