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
// that style, that script, and requests to this server. Most processes never need them.
var assemble = sync.OnceValues(func() ([]byte, string) {
	whole := strings.NewReplacer(
		`<link rel="stylesheet" href="page.css">`, "<style>"+style+"</style>",
		`<script src="page.js" defer></script>`, "", "</body>", "<script>"+script+"</script>\n</body>",
	).Replace(html)
	hash := func(text string) string {
		sum := sha256.Sum256([]byte(text))
		return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
	}
	return []byte(whole), fmt.Sprintf("default-src 'none'; connect-src 'self'; style-src %s; script-src %s; "+
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "+
		"require-trusted-types-for 'script'; trusted-types 'none'", hash(style), hash(script))
})

func servePage(w http.ResponseWriter, _ *http.Request) {
	page, policy := assemble()
	for name, value := range map[string]string{
		"Content-Type": "text/html; charset=utf-8", "Content-Security-Policy": policy,
		"X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer", "Cache-Control": "no-cache",
	} {
		w.Header().Set(name, value)
	}
	_, _ = w.Write(page) // the client may have disconnected
}
