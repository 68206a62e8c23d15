package secret

import (
	"encoding/hex"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestResolveSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	tests := map[string]string{
		"s3cret":                           "s3cret",
		"s3cret\n":                         "s3cret",
		" s3cret\r\n":                      " s3cret",
		"s3cret\r":                         "s3cret",
		"s3\rcret":                         "s3\rcret",
		"two\nlines\n":                     "two\nlines",
		"":                                 "is empty",
		"\n":                               "is empty",
		"\xff":                             "is not UTF-8 text",
		strings.Repeat("x", maxFileSize+1): "is too large",
	}
	for content, want := range tests {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		text, err := Resolve(Placeholder("file " + path))
		isWantedError := err != nil && strings.HasSuffix(err.Error(), want)
		if text != want && !isWantedError {
			t.Errorf("%.20q: %q, %v; want %q", content, text, err, want)
		}
	}
	if text, err := Resolve("plain"); text != "plain" || err != nil {
		t.Errorf("a plain text: %q, %v", text, err)
	}
}

func TestRevealSecrets(t *testing.T) {
	here := Placeholder("file /a")
	lost := Placeholder("file /b")
	v := Values{here: `say "hi"`}
	tests := map[string]string{here: `say "hi"`, lost: "", "plain": "plain"}
	for text, want := range tests {
		if got := v.Reveal(text); got != want {
			t.Errorf("Reveal(%q) = %q, want %q", text, got, want)
		}
	}
	hexPlaceholder := hex.EncodeToString([]byte(here))
	hexSecret := hex.EncodeToString([]byte(`say "hi"`))
	json := `{"body":"` + here + `","send":"` + hexPlaceholder + `"}`
	want := `{"body":"say \"hi\"","send":"` + hexSecret + `"}`
	if got := v.RevealJSON(json); got != want {
		t.Errorf("RevealJSON = %s, want %s", got, want)
	}
	path := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(path, []byte("s3cret"), 0o600); err != nil {
		t.Fatal(err)
	}
	known := Values{Placeholder("file " + path): "s3cret"}
	saved := known.Hide("s3cret")
	got, err := Resolve(saved)
	if got != "s3cret" || Where(saved) != "file "+path {
		t.Errorf("saved as %q: %q, %v", saved, got, err)
	}
	if got, err := Resolve(here); err == nil {
		t.Errorf("a file that does not exist has the secret %q", got)
	}
	if got := v.Hide("plain"); got != "plain" {
		t.Errorf("Hide = %q", got)
	}
}

// All other ways to encode secrets print a mask. A shorter text replaces a longer one.
func TestSaveSecrets(t *testing.T) {
	memory, err := os.Create(filepath.Join(t.TempDir(), "memory"))
	if err != nil {
		t.Fatal(err)
	}
	defer memory.Close()
	running, previous, err := Load(memory)
	if err != nil || len(running) > 0 || len(previous) > 0 {
		t.Errorf("before the first: %d and %d secrets, %v", len(running), len(previous), err)
	}
	before := Values{Placeholder("file /a"): `say "hi"`, Placeholder("file /b"): "s3cret"}
	shorter := Values{Placeholder("file /a"): "é"}
	for _, want := range []Values{before, shorter, nil} {
		if err := Save(memory, want, before); err != nil {
			t.Fatal(err)
		}
		running, previous, err := Load(memory)
		if err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(running, want) || !maps.Equal(previous, before) {
			t.Errorf("%d and %d secrets, want the %d and %d that were saved",
				len(running), len(previous), len(want), len(before))
		}
		before = want
	}
}
