package load

import (
	"encoding/json"
	"errors"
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
	c, err := Texts(oneFile(text), testHost())
	if err != nil {
		t.Fatal(err)
	}
	outputs := []string{fmt.Sprint(c.Warnings), fmt.Sprintf("%+v", c.VRRP), fmt.Sprintf("%#v", c.Services)}
	for _, printed := range outputs {
		if secretText.MatchString(printed) {
			t.Errorf("printed: %s", printed)
		}
	}
	// Each mistake replaces a string with its quotes. TEXT stands for the content of the string.
	mistakes := []string{
		`TEXT`,
		`"TEXT`,
		`"\qTEXT"`,
		`"\u0000TEXT"`,
		`"//TEXT"`,
		`"{{TEXT"`,
		`"` + strings.Repeat("x", 300) + `TEXT"`,
		`["TEXT"]`,
		`[["TEXT"]]`,
		`{ a = "TEXT" }`,
		`"TEXT", "TEXT"`,
	}
	refused := 0
	try := func(changed string) {
		c, err := Texts(oneFile(changed), testHost())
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
	secretString := regexp.MustCompile(`"[^"]*(S3CR3T|5333435)[^"]*"`)
	for _, at := range secretString.FindAllStringIndex(text, -1) {
		start, end := at[0], at[1]
		content := strings.Trim(text[start:end], `"`)
		for _, mistake := range mistakes {
			wrong := strings.ReplaceAll(mistake, "TEXT", content)
			try(text[:start] + wrong + text[end:])
		}
	}
	// Replace the whole value by one of a different type, and misspell the key.
	keyAndValue := regexp.MustCompile(`(?m)(\w+) = ([\[{].*S3CR3T.*)$`)
	for _, at := range keyAndValue.FindAllStringSubmatchIndex(text, -1) {
		keyEnd := at[3]
		valueStart, valueEnd := at[4], at[5]
		try(text[:valueStart] + `"https://hooks.example/S3CR3T"` + text[valueEnd:])
		try(text[:valueStart] + `["https://hooks.example/S3CR3T"]` + text[valueEnd:])
		try(text[:keyEnd] + "x" + text[keyEnd:])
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
		text     string
		mode     os.FileMode
		warnings int
	}{
		{text: secretive, mode: 0o644, warnings: 1},
		{text: secretive, mode: 0o640},
		{text: minimal, mode: 0o644},
		{text: minimal + "# authentication = \"x\"\n", mode: 0o644},
	}
	for _, c := range tests {
		path := writeTempFile(t, "a.toml", c.text)
		if err := os.Chmod(path, c.mode); err != nil {
			t.Fatal(err)
		}
		loaded, err := Files(path, testHost())
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Count(fmt.Sprint(loaded.Warnings), warning)
		if got != c.warnings {
			t.Errorf("mode %04o: %d warnings in %v, want %d", c.mode, got, loaded.Warnings, c.warnings)
		}
	}
}

func TestFileThatAllUsersCanChangeCausesWarning(t *testing.T) {
	const warning = "all users of this host can change"
	tests := []struct {
		file, folder os.FileMode
		warnings     int
	}{
		{file: 0o664, folder: 0o775},
		{file: 0o666, folder: 0o755, warnings: 1},
		{file: 0o644, folder: 0o777, warnings: 1},
		{file: 0o644, folder: 0o777 | os.ModeSticky},
	}
	for _, test := range tests {
		path := writeTempFile(t, "a.toml", minimal)
		if err := errors.Join(os.Chmod(path, test.file), os.Chmod(filepath.Dir(path), test.folder)); err != nil {
			t.Fatal(err)
		}
		loaded, err := Files(path, testHost())
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(fmt.Sprint(loaded.Warnings), warning); got != test.warnings {
			t.Errorf("%v in %v: warnings %v, want %d", test.file, test.folder, loaded.Warnings, test.warnings)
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
	writeSecret := func(name, value string) {
		t.Helper()
		path := filepath.Join(folder, name)
		if err := os.WriteFile(path, []byte(value+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, value := range secrets {
		writeSecret(name, value)
	}
	file := func(name string) string {
		return fmt.Sprintf("{ file = %q }", filepath.Join(folder, name))
	}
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
		c, err := Texts(oneFile(text), testHost())
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	c := read()
	tracker := c.VRRP[0].Track[0]
	options := tracker.Check.Options + c.Services[0].Checks[0].Options
	hook := c.VRRP[0].Notify.On["any"]
	revealed := []string{
		string(c.Routers()[0].Authentication),
		c.Secrets.Reveal(string(hook.URL)),
		c.Secrets.RevealJSON(string(options)),
	}
	for _, got := range revealed {
		if !secretText.MatchString(got) {
			t.Errorf("the secret is missing in %s", got)
		}
	}
	canonical, err := json.Marshal([]any{canonicalText(c), c.Texts, tracker.Target()})
	if err != nil {
		t.Fatal(err)
	}
	if secretText.Match(canonical) {
		t.Errorf("there is a secret in %s", canonical)
	}
	if secretText.MatchString(c.Warnings.Error()) {
		t.Errorf("there is a secret in the warnings: %v", c.Warnings)
	}
	writeSecret("password", "S3CR3T2")
	next := read()
	wantChanges := []string{"content of file " + folder + "/password: changed"}
	if got := Changes(c, next); !slices.Equal(got, wantChanges) {
		t.Errorf("after a change of the secret: %q, want %q", got, wantChanges)
	}
	if c.Digest() != next.Digest() {
		t.Error("the content of a secret changes the digest")
	}

	// Wrong content is reported like a wrong value, without the value.
	wrongSecrets := map[string]string{
		"password": "S3CR3T789",
		"url":      "S3CR3T",
		"token":    "a\nS3CR3T",
	}
	for name, wrong := range wrongSecrets {
		writeSecret(name, wrong)
		_, err := Texts(oneFile(text), testHost())
		if err == nil || secretText.MatchString(err.Error()) {
			t.Errorf("wrong %s: %v", name, err)
		}
		writeSecret(name, secrets[name])
	}

	// Without the password, a director does not start. Without another secret, it serves the rest.
	for name := range secrets {
		if err := os.Remove(filepath.Join(folder, name)); err != nil {
			t.Fatal(err)
		}
		c, err := Texts(oneFile(text), testHost())
		const unreadable = "cannot read this secret"
		switch {
		case name == "password":
			if err == nil {
				t.Error("without the password: no error")
			}
		case err != nil:
			t.Errorf("without %s: %v", name, err)
		case !strings.Contains(c.Faults.Error(), unreadable):
			t.Errorf("without %s: faults %v, want %q", name, c.Faults, unreadable)
		}
		ahead := testHost()
		ahead.Ahead = true
		c, err = Texts(oneFile(text), ahead)
		const notYet = "is not running with this credential"
		if name == "url" { // the only credential
			if err != nil {
				t.Fatalf("without a credential, before the service starts: %v", err)
			}
			if len(c.Faults) > 0 || !strings.Contains(c.Warnings.Error(), notYet) {
				t.Errorf("faults %v, warnings %v, want only a warning with %q", c.Faults, c.Warnings, notYet)
			}
		}
		writeSecret(name, secrets[name])
	}
	if err := os.Remove(filepath.Join(folder, "password")); err != nil {
		t.Fatal(err)
	}
	restarted := testHost()
	restarted.Known = c.HostValues
	again, err := Texts(oneFile(text), restarted)
	if err != nil || !maps.Equal(again.Secrets, c.Secrets) {
		t.Errorf("a restarted director needs the files of secrets: %v", err)
	}
	elsewhere := testHost()
	elsewhere.Node = "real1"
	elsewhere.RequireDirector = false
	text = strings.Replace(text, "version = 2", "version = 2\npriority = { lvs1 = 150, lvs2 = 100 }", 1)
	if c, err := Texts(oneFile(text), elsewhere); err != nil || len(c.Faults) > 0 {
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
		_, err := Texts(oneFile(text), testHost())
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", value, err, want)
		}
	}
}
