package healthcheck

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/secret"
)

// Options are the options of a check: a Spec in JSON, as Encode returns it. An empty text is the zero value of the
// Spec. Options are text so that a Target is comparable and can be sent to another process. They are printed as a mask,
// because they might contain a secret.
type Options string

// String returns a mask. Use Shown to get the options that are not secret.
func (o Options) String() string { return secret.Text(o).String() }

// Format prints the mask for every verb.
func (o Options) Format(f fmt.State, verb rune) { secret.Text(o).Format(f, verb) }

// LogValue logs the mask.
func (o Options) LogValue() slog.Value { return secret.Text(o).LogValue() }

// Shown returns the options of a type in a form that may be printed: a mask replaces each value that
// may contain a secret.
func (o Options) Shown(kind string) string {
	keys, err := o.Keys()
	if err != nil {
		return o.String()
	}
	if len(keys) == 0 {
		return ""
	}
	mask(kind, keys)
	text, err := json.Marshal(keys)
	if err != nil {
		return o.String()
	}
	return string(text)
}

// mask replaces the values that may contain a secret, also in nested tables.
func mask(kind string, keys map[string]any) {
	for key, value := range keys {
		if MayBeSecret(kind, key) {
			keys[key] = secret.Mask
		} else if table, ok := value.(map[string]any); ok {
			mask(kind, table)
		}
	}
}

// MayBeSecret reports whether an option of a type may contain a secret: the data that is sent to a
// server, the expected headers and bodies, and the arguments of a program.
func MayBeSecret(kind, key string) bool {
	switch key {
	case "headers", "body", "send_hex", "command":
		return true
	case "path":
		return kind != "file" && kind != "number"
	}
	return false
}

// Spec holds the options of one type of check, such as TCP or HTTP. The zero value is valid unless the
// documentation of a field says otherwise.
type Spec interface {
	// checker returns a Checker with these options, or an error that names the invalid option. Many
	// targets may use the Checker at the same time.
	checker() (Checker, error)
}

// Encode returns s as the options of a Target. Equal Specs have equal texts.
func Encode(s Spec) Options {
	text, err := json.Marshal(s)
	if err != nil {
		panic("encoding check options: " + err.Error()) // all Specs are encodable
	}
	if string(text) == "{}" {
		return ""
	}
	return Options(text)
}

// Validate returns an error if o are not valid options of a type.
func (o Options) Validate(kind string) error {
	_, err := newChecker(kind, o)
	return err
}

// Keys returns the options as a map. Its values are strings, json.Number, bool, and slices and maps of
// these.
func (o Options) Keys() (map[string]any, error) {
	keys := make(map[string]any)
	if o == "" {
		return keys, nil
	}
	d := json.NewDecoder(strings.NewReader(string(o)))
	d.UseNumber()
	if err := d.Decode(&keys); err != nil {
		return nil, fmt.Errorf("reading the options: %w", err)
	}
	return keys, nil
}

// Decode reads o into spec, for example for a type added with Runner.Extend. An unknown option is an error.
func (o Options) Decode(spec any) error {
	if o == "" {
		return nil
	}
	d := json.NewDecoder(strings.NewReader(string(o)))
	d.DisallowUnknownFields()
	if err := d.Decode(spec); err != nil {
		return fmt.Errorf("reading the options: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("reading the options: more than one value")
	}
	return nil
}

// Hex is a sequence of bytes that is written in hexadecimal.
type Hex []byte

// MarshalText implements encoding.TextMarshaler.
func (h Hex) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hex) UnmarshalText(text []byte) (err error) {
	*h, err = hex.DecodeString(string(text))
	return err
}

// Span is a duration that is written with its unit, such as "336h".
type Span time.Duration

// MarshalText implements encoding.TextMarshaler.
func (s Span) MarshalText() ([]byte, error) { return []byte(time.Duration(s).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Span) UnmarshalText(text []byte) error {
	d, err := time.ParseDuration(string(text))
	*s = Span(d)
	return err
}
