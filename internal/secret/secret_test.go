package secret

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

// Every way in which a program prints a value shows the mask.
func TestNothingPrintsASecret(t *testing.T) {
	const hidden = "s3cret"
	type holder struct {
		Text    Text
		Command Command
		Pointer *Text
		Map     map[string]Text
	}
	text := Text(hidden)
	h := holder{
		Text:    text,
		Command: Command{"/usr/bin/page", hidden},
		Pointer: &text,
		Map:     map[string]Text{"Authorization": text},
	}
	var written []string
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%d"} {
		written = append(written,
			fmt.Sprintf(verb, text),
			fmt.Sprintf(verb, h.Command),
			fmt.Sprintf(verb, h),
			fmt.Sprintf(verb, []Text{text}),
		)
	}
	data, err := json.Marshal(h)
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	textLogger := slog.New(slog.NewTextHandler(&log, nil))
	textLogger.Info("text", "text", text, "command", h.Command, "all", h)
	jsonLogger := slog.New(slog.NewJSONHandler(&log, nil))
	jsonLogger.Info("json", "text", text, "command", h.Command, "all", h)
	written = append(written, string(data), log.String())
	hiddenInHex := fmt.Sprintf("%x", hidden)
	for _, w := range written {
		revealed := strings.Contains(w, hidden) || strings.Contains(w, hiddenInHex)
		if revealed || !strings.Contains(w, Mask) {
			t.Errorf("printed: %s", w)
		}
	}
	got := fmt.Sprintf("%v%v%v", Text(""), Command(nil), Command{"/bin/true"})
	if got != "/bin/true" {
		t.Errorf("what hides nothing is printed as %s", got)
	}
}
