package web

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
)

// The page is one file. The policy allows its own style and script, and nothing else.
func TestPageNeedsNothingFromOutside(t *testing.T) {
	w := serveRequest(Handler(node{}), "GET", "/")
	body := w.Body.String()
	policy := w.Header().Get("Content-Security-Policy")
	isHTML := strings.HasPrefix(w.Header().Get("Content-Type"), "text/html")
	if w.Code != http.StatusOK || !isHTML {
		t.Fatalf("%d %v", w.Code, w.Header())
	}
	if !strings.HasPrefix(policy, "default-src 'none'") {
		t.Fatalf("the policy has a default source: %s", policy)
	}
	inlined := []string{"<style>" + style + "</style>", "<script>" + script + "</script>"}
	for _, part := range inlined {
		if !strings.Contains(body, part) {
			t.Errorf("the page lacks %.30q", part)
		}
	}
	forbidden := regexp.MustCompile(`(?i)https?://|@import|url\(|src=|rel="stylesheet"|\son[a-z]+=|style=`)
	if found := forbidden.FindString(body); found != "" {
		t.Errorf("the page contains %q", found)
	}
	hashes := strings.Count(policy, "'sha256-")
	if strings.Contains(policy, "unsafe") || hashes != 2 {
		t.Errorf("policy %s", policy)
	}
}

// Names and messages come from outside, so they must not be parsed as HTML.
func TestScriptOnlyWritesText(t *testing.T) {
	parsers := regexp.MustCompile(`(inner|outer)HTML|insertAdjacentHTML|document\.write|` +
		`DOMParser|createContextualFragment|\beval\b|new Function`)
	if found := parsers.FindString(script); found != "" {
		t.Errorf("page.js uses %s", found)
	}
}
