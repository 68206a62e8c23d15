package browser

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	if status, ok := guest.Dispatch(); ok {
		os.Exit(status)
	}
	os.Exit(testenv.WatchRaces(m).Run())
}

// The browser's time zone, which no node has.
const zoneName = "UTC+05:30"

var browserZone = time.FixedZone(zoneName, 330*60)

type object = map[string]any

// tab is Chromium with one tab, which it controls with the DevTools protocol.
type tab struct {
	*testing.T
	commands, answers *os.File
	reader            *bufio.Reader
	session           string
	lastID            int
}

func newTab(t *testing.T) *tab {
	t.Helper()
	program := testenv.Program(t, "chromium", "chromium")
	profile := t.TempDir()
	cmd := exec.Command(program, "--headless", "--remote-debugging-pipe", "--user-data-dir="+profile,
		"--disable-gpu", "--no-first-run", "--hide-scrollbars", "--disable-background-networking",
		"--disable-component-update", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
	if os.Geteuid() == 0 { // as root, Chromium only starts without its sandbox
		cmd.Args = append(cmd.Args, "--no-sandbox")
	}
	theirCommands, commands, err := os.Pipe()
	testenv.Must(t, err)
	answers, theirAnswers, err := os.Pipe()
	testenv.Must(t, err)
	cmd.ExtraFiles = []*os.File{theirCommands, theirAnswers}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	testenv.Must(t, cmd.Start())
	theirCommands.Close()
	theirAnswers.Close()
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait() // it was killed
		commands.Close()
		answers.Close()
		testenv.Await(t, "Chromium's helpers to stop writing", func() bool { return os.RemoveAll(profile) == nil })
	})

	b := &tab{T: t, commands: commands, answers: answers, reader: bufio.NewReader(answers)}
	var ids struct{ TargetID, SessionID string }
	b.call("Target.createTarget", object{"url": "about:blank"}, &ids)
	b.call("Target.attachToTarget", object{"targetId": ids.TargetID, "flatten": true}, &ids)
	b.session = ids.SessionID
	b.call("Emulation.setTimezoneOverride", object{"timezoneId": "Asia/Kolkata"}, nil)
	b.display("light", desktop)
	return b
}

// call runs a command of the protocol, and decodes its result unless that's nil.
func (b *tab) call(method string, params object, result any) {
	b.Helper()
	if err := b.try(method, params, result); err != nil {
		b.Fatal(err)
	}
}

func (b *tab) try(method string, params object, result any) error {
	b.Helper()
	b.lastID++
	command := object{"id": b.lastID, "method": method, "params": params}
	if b.session != "" {
		command["sessionId"] = b.session
	}
	data, err := json.Marshal(command)
	testenv.Must(b, err)
	_, err = b.commands.Write(append(data, 0))
	testenv.Must(b, err)
	testenv.Must(b, b.answers.SetReadDeadline(time.Now().Add(3*testenv.Patience)))
	for {
		data, err := b.reader.ReadBytes(0)
		testenv.Must(b, err)
		var answer struct {
			ID            int
			Result, Error json.RawMessage
		}
		testenv.Must(b, json.Unmarshal(data[:len(data)-1], &answer))
		switch {
		case answer.ID != b.lastID: // an event
		case answer.Error != nil:
			return fmt.Errorf("%s: %s", method, answer.Error)
		case result == nil:
			return nil
		default:
			return json.Unmarshal(answer.Result, result)
		}
	}
}

func (b *tab) open(url string) {
	b.Helper()
	b.call("Page.navigate", object{"url": url}, nil)
}

// run returns the value of a JavaScript expression as text, or else its error, as while the page is loading.
func (b *tab) run(expression string) string {
	b.Helper()
	var got struct {
		Result struct{ Value, Description string }
	}
	if err := b.try("Runtime.evaluate", object{"expression": "String(" + expression + ")"}, &got); err != nil {
		return err.Error()
	}
	return got.Result.Value + got.Result.Description
}

// text returns the visible text of the elements that match a selector, with a line for each.
func (b *tab) text(selector string) string {
	b.Helper()
	const script = `[...document.querySelectorAll(%q)].map((e) => e.innerText.replace(/\s+/g, " ").trim()).join("\n")`
	return b.run(fmt.Sprintf(script, selector))
}

// await waits until the text of the elements that match a selector contains all parts, and returns that text.
func (b *tab) await(selector string, parts ...string) (text string) {
	b.Helper()
	for began := time.Now(); ; <-time.After(200 * time.Millisecond) {
		text = b.text(selector)
		var missing []string
		for _, part := range parts {
			if !strings.Contains(text, part) {
				missing = append(missing, part)
			}
		}
		if len(missing) == 0 {
			return text
		}
		if time.Since(began) > testenv.Patience {
			b.Fatalf("%s lacks %q:\n%s\nThe page is:\n%s", selector, missing, text, b.text("body"))
		}
	}
}

// want checks the value of a JavaScript expression.
func (b *tab) want(expression, want string) {
	b.Helper()
	if got := b.run(expression); got != want {
		b.Errorf("%s is %q, want %q", expression, got, want)
	}
}

// Widths in pixels.
const (
	desktop = 1200
	phone   = 360
)

func (b *tab) display(scheme string, width int) {
	b.Helper()
	size := object{"width": width, "height": 700, "deviceScaleFactor": 1, "mobile": false}
	b.call("Emulation.setDeviceMetricsOverride", size, nil)
	features := []object{{"name": "prefers-color-scheme", "value": scheme}}
	b.call("Emulation.setEmulatedMedia", object{"features": features}, nil)
}

// faintTexts lists the texts whose contrast is below the 4.5 that WCAG asks for.
const faintTexts = `(() => {
	const channels = (color) => color.match(/[\d.]+/g).map(Number);
	const linear = (c) => (c <= 10 ? c / 3294 : ((c / 255 + 0.055) / 1.055) ** 2.4);
	const luminance = ([r, g, b]) => 0.2126 * linear(r) + 0.7152 * linear(g) + 0.0722 * linear(b) + 0.05;
	const hasText = (e) => [...e.childNodes].some((n) => n.data?.trim()) && e.checkVisibility();
	return [...document.querySelectorAll("body *")].filter(hasText).filter((e) => {
		let ground, opacity = 1;
		for (let above = e; above; above = above.parentElement) {
			const style = getComputedStyle(above);
			opacity *= style.opacity;
			if (channels(style.backgroundColor)[3] !== 0) ground ??= channels(style.backgroundColor);
		}
		const ink = channels(getComputedStyle(e).color).map((c, i) => c * opacity + ground[i] * (1 - opacity));
		const ratio = luminance(ink) / luminance(ground);
		return Math.max(ratio, 1 / ratio) < 4.5;
	}).map((e) => e.textContent).join("; ");
})()`

// look checks that the page is readable in light and dark mode and on a phone, and saves screenshots if they're wanted.
func (b *tab) look(name string) {
	b.Helper()
	looks := []struct {
		scheme string
		width  int
	}{{"light", phone}, {"dark", desktop}, {"light", desktop}}
	for _, l := range looks {
		b.display(l.scheme, l.width)
		what := fmt.Sprintf("%s-%s-%d", name, l.scheme, l.width)
		if faint := b.run(faintTexts); faint != "" {
			b.Errorf("%s has too little contrast: %s", what, faint)
		}
		if b.run("document.documentElement.scrollWidth <= innerWidth") != "true" {
			b.Errorf("%s is wider than the screen", what)
		}
		if dir := os.Getenv("HALDIR_SCREENSHOTS"); dir != "" {
			var shot struct{ Data []byte }
			b.call("Page.captureScreenshot", object{"captureBeyondViewport": true}, &shot)
			testenv.Must(b, os.WriteFile(filepath.Join(dir, what+".png"), shot.Data, 0o644))
		}
	}
}
