package cpio_test

import (
	"bytes"
	"io"
	"io/fs"
	"math"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/lab/guest/internal/cpio"
)

func archive(t *testing.T) []byte {
	t.Helper()
	var out bytes.Buffer
	write := func(name string, mode fs.FileMode, contents string) {
		if _, err := cpio.Write(&out, name, mode, []byte(contents)); err != nil {
			t.Fatal(err)
		}
	}
	write("/etc", fs.ModeDir|0o755, "")
	write("/etc/odd", 0o640, "hello")
	write("/link", fs.ModeSymlink|0o777, "etc/odd")
	write(cpio.Trailer, 0, "")
	return out.Bytes()
}

func TestWriterWritesTheseBytes(t *testing.T) {
	field := func(values ...string) string { return "070701" + strings.Join(values, "") }
	const zero = "00000000"
	want := field(zero, "000041ed", zero, zero, "00000001", zero, "00000000", zero, zero, zero, zero, "00000004", zero) +
		"etc\x00\x00\x00" +
		field(zero, "000081a0", zero, zero, "00000001", zero, "00000005", zero, zero, zero, zero, "00000008", zero) +
		"etc/odd\x00\x00\x00" + "hello\x00\x00\x00" +
		field(zero, "0000a1ff", zero, zero, "00000001", zero, "00000007", zero, zero, zero, zero, "00000005", zero) +
		"link\x00\x00" + "etc/odd\x00" +
		field(zero, "00008000", zero, zero, "00000001", zero, zero, zero, zero, zero, zero, "0000000b", zero) +
		"TRAILER!!!\x00" + "\x00\x00\x00"
	if diff := cmp.Diff(want, string(archive(t))); diff != "" {
		t.Errorf("unexpected archive (-want +got)\n%s", diff)
	}
}

func TestCpioProgramAgrees(t *testing.T) {
	argv := []string{"cpio", "-t"}
	if _, err := exec.LookPath("cpio"); err != nil {
		if _, err := exec.LookPath("busybox"); err != nil {
			t.Skip("neither cpio nor busybox is installed")
		}
		argv = []string{"busybox", "cpio", "-t"}
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin = bytes.NewReader(archive(t))
	got, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff("etc\netc/odd\nlink\n", string(got)); diff != "" {
		t.Errorf("unexpected listing (-want +got)\n%s", diff)
	}
}

func TestWriteRefusesAHugeFile(t *testing.T) {
	size := int64(1 << 32)
	if size > math.MaxInt {
		t.Skip("a slice cannot be that long")
	}
	// The slice is never touched, so it takes no memory.
	_, err := cpio.Write(io.Discard, "a", 0o644, make([]byte, size))
	if err == nil || !strings.Contains(err.Error(), "4294967295") {
		t.Errorf("a file of 4 GiB = %v, want the limit named", err)
	}
}
