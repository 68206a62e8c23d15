package load

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

// secretText matches the secret that each key in testdata/secrets.toml contains, and the start of its hexadecimal form.
var secretText = regexp.MustCompile(`(?i)S3CR3T|5333435`)

// No error about a key with a secret may show the value.
func TestNoMessageHasASecret(t *testing.T) {
	file, err := os.ReadFile("testdata/secrets.toml")
	if err != nil {
		t.Fatal(err)
	}
	text := string(file)
	c, err := Texts([]config.Text{{Name: "a.toml", Text: text}}, testHost())
	if err != nil {
		t.Fatal(err)
	}
	for _, printed := range []string{fmt.Sprint(c.Warnings), fmt.Sprintf("%+v", c.VRRP), fmt.Sprintf("%#v", c.Services)} {
		if secretText.MatchString(printed) {
			t.Errorf("printed: %s", printed)
		}
	}
	mistakes := []func(value string) string{
		func(v string) string { return v[1 : len(v)-1] }, // without quotes
		func(v string) string { return v[:len(v)-1] },
		func(v string) string { return `"\q` + v[1:] },
		func(v string) string { return `"\u0000` + v[1:] },
		func(v string) string { return `"//` + v[1:] },
		func(v string) string { return `"{{` + v[1:] },
		func(v string) string { return `"` + strings.Repeat("x", 300) + v[1:] },
		func(v string) string { return "[" + v + "]" },
		func(v string) string { return "[[" + v + "]]" },
		func(v string) string { return "{ a = " + v + " }" },
		func(v string) string { return v + ", " + v },
	}
	refused := 0
	try := func(changed string) {
		c, err := Texts([]config.Text{{Name: "a.toml", Text: changed}}, testHost())
		said := fmt.Sprint(err)
		if err == nil {
			said = fmt.Sprint(c.Warnings)
		} else {
			refused++
		}
		if secretText.MatchString(said) {
			t.Errorf("a message has the secret: %s", said)
		}
	}
	for _, at := range regexp.MustCompile(`"[^"]*(S3CR3T|5333435)[^"]*"`).FindAllStringIndex(text, -1) {
		for _, mistake := range mistakes {
			try(text[:at[0]] + mistake(text[at[0]:at[1]]) + text[at[1]:])
		}
	}
	// Replace the whole value by one of a different type, and misspell the key.
	for _, at := range regexp.MustCompile(`(?m)(\w+) = ([\[{].*S3CR3T.*)$`).FindAllStringSubmatchIndex(text, -1) {
		try(text[:at[4]] + `"https://hooks.example/S3CR3T"` + text[at[5]:])
		try(text[:at[4]] + `["https://hooks.example/S3CR3T"]` + text[at[5]:])
		try(text[:at[3]] + "x" + text[at[3]:])
	}
	if refused < 100 {
		t.Errorf("%d mistakes were refused, want more", refused)
	}
}

// A file with a password causes a warning if all users can read it.
func TestExposedSecretCausesWarning(t *testing.T) {
	const warning = "all users of this host can read"
	secretive := minimal + "notify = { any = { url = \"https://hooks.example/x\" } }\n"
	tests := []struct {
		text   string
		mode   os.FileMode
		warned bool
	}{
		{secretive, 0o644, true},
		{secretive, 0o640, false},
		{minimal, 0o644, false},
		{minimal + "# authentication = \"x\"\n", 0o644, false},
	}
	for _, c := range tests {
		path := write(t, "a.toml", c.text)
		if err := os.Chmod(path, c.mode); err != nil {
			t.Fatal(err)
		}
		loaded, err := Files(path, testHost())
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Count(fmt.Sprint(loaded.Warnings), warning)
		if got != map[bool]int{true: 1}[c.warned] {
			t.Errorf("mode %04o: %d warnings in %v, want one: %v", c.mode, got, loaded.Warnings, c.warned)
		}
	}
}

// Secrets from files reach the processes that need them. A digest, a saved configuration and messages only have
// placeholders.
func TestSecretsFromFiles(t *testing.T) {
	folder := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", folder)
	secrets := map[string]string{
		"password": "S3CR3T",
		"url":      "https://hooks.example/S3CR3T",
		"token":    "S3CR3T1",
		"login":    "AUTH S3CR3T\r\nPING",
	}
	put := func(name, value string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(folder, name), []byte(value+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, value := range secrets {
		put(name, value)
	}
	file := func(name string) string { return fmt.Sprintf("{ file = %q }", filepath.Join(folder, name)) }
	text := `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
version = 2
authentication = ` + file("password") + `
addresses = ["192.0.2.100/24"]
track = [{ check = { type = "http", port = 80, headers = { Authorization = ` + file("token") + ` } } }]
notify = { any = { url = { credential = "url" } } }
[[service]]
name = "redis"
listen = ["192.0.2.100:6379"]
check = { send = ` + file("login") + `, expect = "PONG" }
real = [{ address = "192.0.2.11" }]
`
	read := func() *config.Config {
		t.Helper()
		c, err := Texts([]config.Text{{Name: "a.toml", Text: text}}, testHost())
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	c := read()
	options := c.Secrets.RevealJSON(string(c.VRRP[0].Track[0].Check.Options) + string(c.Services[0].Checks[0].Options))
	for _, got := range []string{
		string(c.Routers()[0].Authentication),
		c.Secrets.Reveal(string(c.VRRP[0].Notify.On["any"].URL)),
		options,
	} {
		if !secretText.MatchString(got) {
			t.Errorf("the secret is missing in %s", got)
		}
	}
	canonical, err := json.Marshal([]any{canonicalText(c), c.Texts, c.VRRP[0].Track[0].Target()})
	if err != nil || secretText.Match(canonical) || secretText.MatchString(c.Warnings.Error()) {
		t.Errorf("%v, warnings %v: %s", err, c.Warnings, canonical)
	}
	put("password", "S3CR3T2")
	next := read()
	wantChanges := []string{"content of file " + folder + "/password: changed"}
	if c.Digest() != next.Digest() || !slices.Equal(Changes(c, next), wantChanges) {
		t.Errorf("after a change of the secret: %v, digests %s and %s", Changes(c, next), c.Digest(), next.Digest())
	}

	// Wrong content is reported like a wrong value, without the value.
	for name, wrong := range map[string]string{"password": "S3CR3T789", "url": "S3CR3T", "token": "a\nS3CR3T"} {
		put(name, wrong)
		_, err := Texts([]config.Text{{Name: "a.toml", Text: text}}, testHost())
		if err == nil || secretText.MatchString(err.Error()) {
			t.Errorf("wrong %s: %v", name, err)
		}
		put(name, secrets[name])
	}

	// Without the password, a director does not start. Without another secret, it serves the rest.
	for name := range secrets {
		if err := os.Remove(filepath.Join(folder, name)); err != nil {
			t.Fatal(err)
		}
		c, err := Texts([]config.Text{{Name: "a.toml", Text: text}}, testHost())
		const unreadable = "cannot read this secret"
		missedError := name == "password" && err == nil
		missedFault := name != "password" && (err != nil || !strings.Contains(fmt.Sprint(c.Faults), unreadable))
		if missedError || missedFault {
			t.Errorf("without %s: %v", name, err)
		}
		ahead := testHost()
		ahead.Ahead = true
		c, err = Texts([]config.Text{{Name: "a.toml", Text: text}}, ahead)
		const notYet = "is not running with this credential"
		if name == "url" && (err != nil || len(c.Faults) > 0 || !strings.Contains(fmt.Sprint(c.Warnings), notYet)) {
			t.Errorf("without a credential, before the service starts: %v", err)
		}
		put(name, secrets[name])
	}
	if err := os.Remove(filepath.Join(folder, "password")); err != nil {
		t.Fatal(err)
	}
	restarted := testHost()
	restarted.Known = c.HostValues
	again, err := Texts([]config.Text{{Name: "a.toml", Text: text}}, restarted)
	if err != nil || !maps.Equal(again.Secrets, c.Secrets) {
		t.Errorf("a restarted director needs the files of secrets: %v", err)
	}
	elsewhere := testHost()
	elsewhere.Node = "real1"
	elsewhere.RequireDirector = false
	text = strings.Replace(text, "version = 2", "version = 2\npriority = { lvs1 = 150, lvs2 = 100 }", 1)
	if c, err := Texts([]config.Text{{Name: "a.toml", Text: text}}, elsewhere); err != nil || len(c.Faults) > 0 {
		t.Errorf("a host that is no director needs secrets: %v", err)
	}
}

func TestWrongReferencesToSecrets(t *testing.T) {
	tests := map[string]string{
		`{ file = "password" }`:          "not the absolute path of a file",
		`{ credential = "../password" }`: "the name of a credential",
		`{ path = "/etc/password" }`:     "names no file with a secret",
		`{}`:                             "names no file with a secret",
	}
	for value, want := range tests {
		text := minimal + "version = 2\nauthentication = " + value + "\n"
		_, err := Texts([]config.Text{{Name: "a.toml", Text: text}}, testHost())
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", value, err, want)
		}
	}
	fromFile := strings.Replace(minimal, `"eth0"`, `{ file = "/etc/hostname" }`, 1)
	_, err := Texts([]config.Text{{Name: "a.toml", Text: fromFile}}, testHost())
	if err == nil {
		t.Error("a file can have the name of an interface")
	}
}
