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

	"github.com/haldir-lb/haldir/internal/lab/guest/internal/cpio"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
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
	header := func(mode, size, nameSize string) string {
		const magic = "070701"
		const zero = "00000000"
		fields := []string{
			zero, // inode
			mode,
			zero, zero, // user and group
			"00000001", // number of links
			zero,       // time of modification
			size,
			zero, zero, zero, zero, // device numbers
			nameSize,
			zero, // checksum
		}
		return magic + strings.Join(fields, "")
	}
	want := header("000041ed", "00000000", "00000004") + "etc\x00\x00\x00" +
		header("000081a0", "00000005", "00000008") + "etc/odd\x00\x00\x00" + "hello\x00\x00\x00" +
		header("0000a1ff", "00000007", "00000005") + "link\x00\x00" + "etc/odd\x00" +
		header("00008000", "00000000", "0000000b") + "TRAILER!!!\x00" + "\x00\x00\x00"
	if diff := cmp.Diff(want, string(archive(t))); diff != "" {
		t.Errorf("unexpected archive (-want +got)\n%s", diff)
	}
}

func TestCpioProgramAgrees(t *testing.T) {
	testenv.Long(t)
	cmd := exec.Command(testenv.Program(t, "cpio", "cpio"), "-t")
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
