// Package secret has types for text that may contain a secret, such as passwords, URLs, headers and the
// arguments of programs. All ways to print such a value print a mask. To use the text, convert the value to a
// string.
package secret

import (
	"fmt"
	"io"
	"log/slog"
)

// Mask replaces a secret in all output.
const Mask = "***"

// Text is text that must not appear in messages, logs or the status.
type Text string

// String returns the mask, or an empty string for an empty text.
func (t Text) String() string {
	if t == "" {
		return ""
	}
	return Mask
}

// Format prints the mask for every verb.
func (t Text) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, t.String()) }

// LogValue logs the mask.
func (t Text) LogValue() slog.Value { return slog.StringValue(t.String()) }

// MarshalText encodes the mask, in JSON and elsewhere.
func (t Text) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// Command is a program with arguments that may contain a secret. Only the program is printed.
type Command []string

// String returns the program, and a mask if it has arguments.
func (c Command) String() string {
	switch len(c) {
	case 0:
		return ""
	case 1:
		return c[0]
	}
	return c[0] + " " + Mask
}

// Format prints the text of String for every verb.
func (c Command) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, c.String()) }

// LogValue logs the text of String.
func (c Command) LogValue() slog.Value { return slog.StringValue(c.String()) }

// MarshalText encodes the text of String, in JSON and elsewhere.
func (c Command) MarshalText() ([]byte, error) { return []byte(c.String()), nil }
